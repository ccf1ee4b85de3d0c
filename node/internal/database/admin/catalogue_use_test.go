package admin

import (
	"errors"
	"sync"
	"testing"

	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

func TestReadersCannotUseUpTheDatabasesOfWriters(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		use := func(number int, mayWrite bool) error {
			return n.Catalogue.Use(t.Context(), number, replication.LevelQuorum, mayWrite)
		}
		n.must(use(0, false))
		var readers sync.WaitGroup
		for i := range maxFirstUses {
			readers.Go(func() {
				if err := use(token.StandardDatabases+i, false); err != nil {
					t.Error(err)
				}
			})
		}
		readers.Wait()
		if err := use(5000, false); !errors.Is(err, errTooManyDatabases) {
			t.Errorf("a reader above its limit: got %v, want too many databases", err)
		}
		n.must(use(15, false))
		n.must(use(5000, true))
		n.must(use(5000, false))
	})
}
