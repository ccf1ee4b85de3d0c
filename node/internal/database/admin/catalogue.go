package admin

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/singleflight"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// Catalogue creates, lists and drops databases, and decides whether a database exists. It is safe for
// concurrent use.
type Catalogue struct {
	cfg      *config
	store    *store.Store
	engine   Transactor
	recovery *Recovery // for suspect databases and unreadable heads

	modes       [token.MaxDatabase + 1]atomic.Pointer[mode]
	rangeWrites atomic.Int64            // plain writes in flight that may concern any database
	listed      map[int]*listedDatabase // the map never changes
	firstUses   singleflight.Group      // the creations that clients wait for
	// isPristine is set while this node has no reason to assume that database 0 is shared.
	isPristine atomic.Bool
	pristineMu sync.Mutex // held while isPristine changes together with the saved state
	// markAtStart is the version of the local SharedMarkKey when this process started.
	markAtStart version.Version
	// hasRefusedZero is set once a client has got errSharedKeys.
	hasRefusedZero atomic.Bool
}

// Run creates the listed databases, tracks whether database 0 is shared, and finishes recoveries, until ctx is done.
func (c *Catalogue) Run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { c.recovery.runRecoveries(ctx) })
	running.Go(func() { c.createListed(ctx) })
	running.Go(func() { c.trackSharing(ctx) })
	running.Wait()
}

// NoteLocal implements engine.Lifecycle.
func (c *Catalogue) NoteLocal(local []int) { c.recovery.noteCandidates(local) }

// Info describes a database.
type Info struct {
	Number int
	State  head.State
	head.Settings
	// Keys is the number of keys, and Held the number of pops whose replies are not known to be delivered.
	Keys int64
	Held int
	// Suspect is the result of IsSuspect.
	Suspect bool
}

// Info returns the committed state of a database.
func (c *Catalogue) Info(ctx context.Context, number int) (Info, error) {
	h, err := c.store.ReadHeadOrDamage(ctx, number)
	if err != nil {
		return Info{}, err
	}
	info := Info{Number: number, State: h.State, Settings: h.Settings, Keys: h.Keys, Held: len(h.Holds)}
	info.Suspect = c.recovery.IsSuspect(number)
	if info.Suspect && info.State == head.Absent {
		info.State = head.Lost
	}
	return info, nil
}

// List returns the databases that exist or are suspect, in ascending order.
func (c *Catalogue) List(ctx context.Context) ([]Info, error) {
	numbers := c.recovery.Suspects()
	span := replication.Span{Prefix: replication.HeadPrefix, Limit: replication.MaxSpan}
	for more := true; more; more = span.After != "" {
		page, err := c.cfg.Coordinator.ListStored(ctx, span, replication.LevelQuorum)
		if err != nil {
			return nil, err
		}
		for _, e := range page.Keys {
			numbers = append(numbers, head.NumberOfHead(e.Key))
		}
		span.After = page.Next
	}
	slices.Sort(numbers)
	all, err := engine.VisitAll(slices.Compact(numbers), func(number int) (Info, error) { return c.Info(ctx, number) })
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(info Info) bool { return info.State == head.Absent }), nil
}

// CheckRestore returns the current state of a database, or the error that this state would cause in a
// restore. It changes nothing. The state is Absent if the database has to be created first.
func (c *Catalogue) CheckRestore(ctx context.Context, number int, replace bool) (Info, error) {
	ctx, err := replication.NextStep(ctx)
	if err != nil {
		return Info{}, err
	}
	_, _ = c.Resolve(ctx, number, replication.LevelQuorum, true) // the head shows whether a creation has finished
	h, err := c.store.ReadHeadOrDamage(ctx, number)
	if err != nil {
		return Info{}, err
	}
	if h.State != head.Absent && h.State != head.Creating && h.State != head.Cancelled {
		return Info{Number: number, State: h.State, Keys: h.Keys}, checkReplace(h, number, replace)
	}
	if err := c.checkHistory(ctx, number); err != nil {
		return Info{}, err
	}
	hides, err := c.chooseHiding(ctx, number)
	if err == nil {
		err = c.checkEmpty(ctx, number, replication.LevelQuorum, hides)
	}
	if errors.Is(err, errNotEmpty) {
		err = errkind.Errorf(errkind.ErrDatabaseState,
			"This cluster has plain keys under %d/, which a restore does not convert. Run 'snakes db create %[1]d' "+
				"and restore that database with --db and --replace, which deletes those keys. "+
				"Restore other databases one by one.", number)
	}
	if err != nil {
		return Info{}, err
	}
	return Info{Number: number}, nil
}

// CheckSettings returns an error that wraps errkind.ErrDatabaseState if some node would forget the settings.
func (c *Catalogue) CheckSettings(s head.Settings) error {
	if err := c.cfg.CheckFeature(membership.NoRedelivery); err != nil && s.NoRedelivery {
		return errkind.Errorf(errkind.ErrDatabaseState, "%v", err)
	}
	return nil
}
