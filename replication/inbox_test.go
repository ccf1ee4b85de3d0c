package replication_test

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// Replies that decide nothing are queued without waking the request. A reply that lowers the
// required count must wake it.
func TestWriteReturnsWhenTheRequiredCountDrops(t *testing.T) {
	inCluster(t, "abc", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
		cl.spoil("b", takes(100*time.Millisecond))
		cl.spoil("c", takes(500*time.Millisecond))
		a := cl["a"]
		time.AfterFunc(50*time.Millisecond, func() {
			a.members.changeMember("c", func(m *replication.Member) { m.Live = false })
		})
		began := time.Now()
		receipt := a.mustPut(t, "foo", "bar", replication.LevelDefault)
		wantReceipt(t, receipt, "2/3 missing node-c")
		wantTook(t, began, 100*time.Millisecond)
	})
}
