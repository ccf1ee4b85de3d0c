package admin

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/database/dbhealth"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
)

const (
	// creationPatience is how long clients wait for a creation. Afterwards they fail without waiting.
	creationPatience = 3 * time.Second
	// retryPause is the time between two attempts to create the listed databases, and conversionPause the time
	// between two checks whether a database with plain keys can be converted.
	retryPause      = 500 * time.Millisecond
	conversionPause = 2 * time.Second
	// growthPatience is how long a creation waits for joining members, which would reject its requests.
	growthPatience = time.Second
	// maxCreations limits the creations that a node runs concurrently.
	maxCreations = 32
)

// listedDatabase is a database that this node creates if it is missing. Until then it is pending: this node
// rejects writes, which would store plain keys under its prefix.
type listedDatabase struct {
	head.Settings
	// hasPlainKeys is set from the time that keys were found until the database exists.
	hasPlainKeys atomic.Bool
	// isNeeded is set once a client has waited for the database.
	isNeeded atomic.Bool
	// attemptedSince is the start of the first attempt since the last success, or nil.
	attemptedSince atomic.Pointer[time.Time]

	// Only the current attempt uses these fields.
	isConfigured bool // this process has applied the settings
	isUnreported bool // this process has created the database, and not logged that yet
	retryAt      time.Time
}

func newListed(all map[int]head.Settings) map[int]*listedDatabase {
	listed := make(map[int]*listedDatabase)
	for number, settings := range all {
		listed[number] = &listedDatabase{Settings: settings}
	}
	return listed
}

// isPending reports whether a database accepts no writes until it exists.
func (c *Catalogue) isPending(number int) bool {
	listed := c.listed[number]
	return listed != nil && !listed.hasPlainKeys.Load()
}

// isBeingCreated reports whether the local head shows a creation that has not succeeded, or not yet.
func (c *Catalogue) isBeingCreated(number int) bool {
	if c.store.Status(number).IsCreated.Load() {
		return false
	}
	h := c.store.LocalHead(number, nil)
	return h != nil && (h.State == head.Creating || h.State == head.Cancelled)
}

// hasFormed reports whether this node is in a cluster that can commit a head.
func hasFormed(view *replication.View) bool { return !view.Joining() && !view.Forming }

// isGrowing reports whether a node is about to become a member, or has only just become one.
func isGrowing(view *replication.View) bool {
	isJoining := func(m replication.Member) bool { return m.Live && !m.Replica && !(m.Synced && view.InForce(m.ID)) }
	return time.Since(view.Since) < engine.TickInterval || slices.ContainsFunc(view.Members, isJoining)
}

// Resolve is like Exists, but briefly waits for a database that is pending or being created. If that does not
// finish, it fails with errkind.ErrDatabaseBusy, except that a pending database can be read. c may be nil.
func (c *Catalogue) Resolve(ctx context.Context, number int, l level, isWrite bool) (exists bool, err error) {
	if c == nil {
		return false, nil
	}
	m := c.mode(number)
	status := c.store.Status(number)
	for {
		exists, err = c.Exists(ctx, number, l)
		if err != nil {
			return false, err
		}
		if exists && !c.isBeingCreated(number) && (status.IsCreated.Load() || c.stillExists(number)) ||
			!exists && !c.isPending(number) {
			if m.awaitedSince.Load() != nil {
				m.awaitedSince.Store(nil)
			}
			return exists, nil
		}
		if !c.mayWait(number) || sleep.For(ctx, confirmationPause) != nil {
			break
		}
	}
	if !exists && !isWrite {
		return false, nil
	}
	return false, c.errUnfinished(number)
}

// errUnfinished returns the error for a client that has waited for a creation in vain.
func (c *Catalogue) errUnfinished(number int) error {
	return errkind.Errorf(errkind.ErrDatabaseBusy,
		"Database %d is not ready yet: %s. Nothing was written. Retry, or run: snakes status",
		number, c.describeWait(number))
}

// stillExists reports false if the head that Exists has found was that of a creation that has been cancelled.
func (c *Catalogue) stillExists(number int) bool {
	return c.store.HasHead(number) || !c.mode(number).isKnown(c.cfg.Replica.Members.View())
}

// mayWait reports whether a client should keep waiting for the creation of a database.
func (c *Catalogue) mayWait(number int) bool {
	if listed := c.listed[number]; listed != nil {
		listed.isNeeded.Store(true)
	}
	if !hasFormed(c.cfg.Replica.Members.View()) {
		return false
	}
	awaitedSince := &c.mode(number).awaitedSince
	awaitedSince.CompareAndSwap(nil, new(time.Now()))
	since := awaitedSince.Load()
	return since == nil || time.Since(*since) < creationPatience
}

// describeWait returns what the creation of a database is waiting for, as a clause.
func (c *Catalogue) describeWait(number int) string {
	if !hasFormed(c.cfg.Replica.Members.View()) {
		return "the cluster has not formed"
	}
	if h := c.store.LocalHead(number, nil); h != nil && h.State == head.Creating {
		return "the creation waits for " + cmp.Or(namesOf(c.awaitedBy(h)), "a last check")
	}
	if absent := c.describeAbsent(number); absent != "" {
		return "the creation " + absent
	}
	return "the creation is about to start"
}

// describeMissing sets the health of the listed databases that do not exist. A node that is catching up
// reports none, because it may lack their heads.
func (c *Catalogue) describeMissing(all dbhealth.Builder) {
	view := c.cfg.Replica.Members.View()
	if !view.Synced || c.isCreationDeferred() {
		return
	}
	for number, listed := range c.listed {
		switch {
		case c.store.HasHead(number) && !c.isBeingCreated(number):
		case c.isPending(number):
			// Clients wait for a normal creation, so that is not an outage.
			since := listed.attemptedSince.Load()
			isLate := !hasFormed(view) || since != nil && time.Since(*since) >= creationPatience
			all[number] = dbhealth.Record{
				State: dbhealth.Pending, WaitsFor: c.describeWait(number), Unavailable: isLate,
			}
		default:
			all[number] = dbhealth.Record{State: dbhealth.Ordinary}
		}
	}
}

// AwaitListed briefly waits for the creation of the listed databases.
func (c *Catalogue) AwaitListed(ctx context.Context) {
	var waiting sync.WaitGroup
	for number := range c.listed {
		waiting.Go(func() {
			_, _ = c.Resolve(ctx, number, replication.LevelQuorum, false) // the caller reads the state itself
		})
	}
	waiting.Wait()
}

// isCreationDeferred reports whether this node is alone and unused, and may still join the cluster of its seeds.
// With heads, it would have to restart in order to join.
func (c *Catalogue) isCreationDeferred() bool {
	if c.cfg.HasOtherSeeds == nil || !c.cfg.HasOtherSeeds() || len(c.cfg.Replica.Members.View().Members) > 1 {
		return false
	}
	for _, listed := range c.listed {
		if listed.isNeeded.Load() {
			return false
		}
	}
	return c.cfg.Replica.Seen().Missing(new(seen.Set)) == 0
}

// createListed creates the listed databases whenever they are missing, until ctx is done.
func (c *Catalogue) createListed(ctx context.Context) {
	slots := make(chan struct{}, maxCreations)
	settledAt := time.Now()
	for len(c.listed) > 0 && sleep.For(ctx, engine.TickInterval) == nil {
		view := c.cfg.Replica.Members.View()
		if !hasFormed(view) || !isGrowing(view) {
			settledAt = time.Now()
		}
		if !hasFormed(view) || isGrowing(view) && time.Since(settledAt) < growthPatience || c.isCreationDeferred() {
			continue
		}
		var attempts sync.WaitGroup
		for number, listed := range c.listed {
			if c.store.Status(number).IsCreated.Load() && listed.isConfigured || time.Now().Before(listed.retryAt) {
				continue
			}
			slots <- struct{}{}
			attempts.Go(func() {
				defer func() { <-slots }()
				listed.retryAt = time.Now().Add(c.ensureListed(ctx, number, listed))
			})
		}
		attempts.Wait()
		c.reportCreated()
	}
}

// reportCreated logs one event for the databases that this node has created, once no creation is being retried.
func (c *Catalogue) reportCreated() {
	var numbers []int
	for number, listed := range c.listed {
		if !listed.isConfigured && !listed.hasPlainKeys.Load() {
			return
		}
		if listed.isUnreported {
			numbers = append(numbers, number)
		}
	}
	for _, number := range numbers {
		c.listed[number].isUnreported = false
	}
	if numbers != nil {
		slices.Sort(numbers)
		c.cfg.Logger.Info("databases created", "databases", text.RangeArgument(numbers))
	}
}

// ensureListed makes one attempt to create and configure a database, and returns the pause before the next one.
func (c *Catalogue) ensureListed(ctx context.Context, number int, listed *listedDatabase) time.Duration {
	listed.attemptedSince.CompareAndSwap(nil, new(time.Now()))
	isNew, err := c.createUnasked(ctx, number, creation{Settings: listed.Settings, mayConvert: true})
	if err == nil && listed.Redeliver && !listed.isConfigured {
		err = c.engine.Configure(ctx, number, listed.Settings)
	}
	if hasKeys(err) && !listed.hasPlainKeys.Load() {
		listed.hasPlainKeys.Store(true)
		c.cfg.Logger.Warn("a database of --atomic-db has keys that cannot be converted yet; see snakes status",
			"db", number, "error", err)
	}
	switch {
	case err == nil:
		listed.isUnreported = listed.isUnreported || isNew
		listed.isConfigured = true
		listed.attemptedSince.Store(nil)
		listed.hasPlainKeys.Store(false)
		c.mode(number).awaitedSince.Store(nil)
	case listed.hasPlainKeys.Load():
		return conversionPause
	default: // clients and the status name the cause
		c.cfg.Logger.Debug("cannot create a database yet", "db", number, "error", err)
	}
	return retryPause
}
