package admin

import (
	"errors"
	"slices"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

func TestAFlushChoosesDatabasesByTheirState(t *testing.T) {
	for _, row := range []struct {
		state head.State
		want  []int
		err   error
	}{
		{head.Ready, []int{1, 2}, nil},
		{head.Unreadable, []int{1, 2}, nil},
		{head.Absent, []int{1}, nil},
		{head.Creating, []int{1}, nil},
		{head.Cancelled, []int{1}, nil},
		{head.Dropping, []int{1}, nil},
		{head.Lost, []int{1}, nil},
		{head.Converting, nil, errkind.ErrDatabaseBusy},
		{head.Restoring, nil, errkind.ErrDatabaseBusy},
	} {
		got, err := chooseFlushable([]Info{{Number: 1, State: head.Ready}, {Number: 2, State: row.state}})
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
			if deleted, err := n.Catalogue.Flush(t.Context(), step.prefix); deleted != step.want || err != nil {
				t.Errorf("%q: deleted %d keys (%v), want %d", step.prefix, deleted, err, step.want)
			}
		}
		for _, key := range plain {
			_, _, err := n.Get(t.Context(), key, replication.LevelDefault)
			n.must(err)
		}
	})
}
