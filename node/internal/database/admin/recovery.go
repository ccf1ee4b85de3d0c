package admin

import (
	"errors"
	"io/fs"
	"sync"
	"sync/atomic"

	"github.com/protocol7/snakes/node/internal/database/store"
)

// Recovery checks, repairs, snapshots and restores databases, and tracks the suspect ones. It is safe for
// concurrent use.
type Recovery struct {
	cfg    *config
	store  *store.Store
	engine Transactor

	mu sync.Mutex // held while isPending changes together with the saved state
	// isPending is set from a forced recovery of this node until its marks are stored.
	isPending atomic.Bool
	// candidates has the databases that existed or were suspect at the last tick.
	candidates atomic.Pointer[[]int]
}

// newRecovery resumes the forced recovery of an earlier process. An unreadable entry counts as one.
func newRecovery(cfg *config, store *store.Store, engine Transactor) *Recovery {
	r := &Recovery{cfg: cfg, store: store, engine: engine}
	_, err := cfg.State.LoadState(recoveryState)
	r.isPending.Store(!errors.Is(err, fs.ErrNotExist))
	return r
}
