package engine

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

func TestAFlushChoosesDatabasesByTheirState(t *testing.T) {
	for _, row := range []struct {
		state State
		want  []int
		err   error
	}{
		{Ready, []int{1, 2}, nil},
		{Unreadable, []int{1, 2}, nil},
		{Absent, []int{1}, nil},
		{Creating, []int{1}, nil},
		{Cancelled, []int{1}, nil},
		{Dropping, []int{1}, nil},
		{Lost, []int{1}, nil},
		{Converting, nil, errkind.ErrDatabaseBusy},
		{Restoring, nil, errkind.ErrDatabaseBusy},
	} {
		got, err := chooseFlushable([]Info{{Number: 1, State: Ready}, {Number: 2, State: row.state}})
		if !slices.Equal(got, row.want) || !errors.Is(err, row.err) {
			t.Errorf("%q: got %v, %v; want %v, %v", row.state, got, err, row.want, row.err)
		}
	}
}

func TestAFlushSparesPlainKeys(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		plain := []string{"greeting", "2024/report"}
		for _, key := range plain {
			_, err := n.Put(t.Context(), key, []byte("plain"), "", replication.LevelDefault)
			n.must(err)
		}
		n.must(n.set("v", "a", "app:a", "app:b"))
		for _, step := range []struct {
			prefix string
			want   int
		}{{"2024/", 0}, {"g", 0}, {"9/app:", 2}, {"", 1}} {
			if deleted, err := n.d.Catalogue.Flush(t.Context(), step.prefix); deleted != step.want || err != nil {
				t.Errorf("%q: deleted %d keys (%v), want %d", step.prefix, deleted, err, step.want)
			}
		}
		for _, key := range plain {
			_, _, err := n.Get(t.Context(), key, replication.LevelDefault)
			n.must(err)
		}
	})
}

func TestAnUnknownOutcomeInOneDatabaseOverridesAnEarlierRejection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unknown := &replication.QuorumError{Written: replication.WrittenUnknown}
		errs := []error{ErrContended, unknown}
		_, err := VisitAll([]int{0, 1}, func(i int) (int, error) {
			time.Sleep(time.Duration(i+1) * time.Second) // on the fake clock
			return 0, errs[i]
		})
		if err != unknown {
			t.Errorf("got %v, want the unknown outcome", err)
		}
	})
}
