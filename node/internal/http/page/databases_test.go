package page

import (
	"testing"

	"github.com/protocol7/snakes/replication"
)

type unwritable struct {
	*coordinator
	err error
}

func (c unwritable) Writable() error { return c.err }

func TestDatabasesAreUnavailableWithoutAWritableMajority(t *testing.T) {
	failWith := func(cause error) error {
		causes := []replication.Cause{{Name: "b", Err: cause}, {Name: "c", Err: cause}}
		return &replication.QuorumError{Need: 2, Known: 3, Alive: 3, Written: replication.WrittenNo, Causes: causes}
	}
	for err, want := range map[error]string{
		nil:                               "",
		failWith(replication.ErrDiskFull): "disks full",
		failWith(replication.ErrReadOnly): "unavailable",
		replication.ErrNotReady:           "unavailable",
	} {
		node := threeMembers()
		node.Coordinator = unwritable{node.coordinator, err}
		if got := node.page().findOutage(); got != want {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
}
