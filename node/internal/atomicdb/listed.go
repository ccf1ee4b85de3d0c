package atomicdb

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/dbhealth"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/internal/sleep"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
)

const (
	// creationPatience is how long clients wait for a creation. Afterwards they fail without waiting.
	creationPatience = 3 * time.Second
	// retryPause is the time between two attempts to create the listed databases, and ordinaryPause the time
	// between two checks whether a database with ordinary keys has become empty.
	retryPause    = 500 * time.Millisecond
	ordinaryPause = 2 * time.Second
	// growthPatience is how long a creation waits for joining members, which would reject its requests.
	growthPatience = time.Second
	// maxCreations limits the creations that a node runs concurrently.
	maxCreations = 32
)

// listedDatabase is a database that this node creates if it is missing. Until then it is pending: this node
// rejects writes, which would make it an ordinary database.
type listedDatabase struct {
	Settings
	// isOrdinary is set from the time that keys were found until the database is atomic.
	isOrdinary atomic.Bool
	// isNeeded is set once a client has waited for the database.
	isNeeded atomic.Bool
	// attemptedSince is the start of the first attempt since the last success, or nil.
	attemptedSince atomic.Pointer[time.Time]

	// Only the current attempt uses these fields.
	isConfigured bool // this process has applied the settings
	retryAt      time.Time
}

func newListed(all map[int]Settings) map[int]*listedDatabase {
	listed := make(map[int]*listedDatabase)
	for number, settings := range all {
		listed[number] = &listedDatabase{Settings: settings}
	}
	return listed
}

// isPending reports whether a database accepts no writes unless it is atomic.
func (d *Databases) isPending(number int) bool {
	listed := d.listed[number]
	return listed != nil && !listed.isOrdinary.Load()
}

func (h *head) isCreated() bool {
	return h.State != Ordinary && h.State != Creating && h.State != Cancelled
}

// isBeingCreated reports whether the local head shows a creation that has not succeeded, or not yet.
func (d *Databases) isBeingCreated(number int) bool {
	if d.mode(number).isCreated.Load() {
		return false
	}
	h := d.localHead(number, nil)
	return h != nil && (h.State == Creating || h.State == Cancelled)
}

// hasFormed reports whether this node is in a cluster that can commit a head.
func hasFormed(view *replication.View) bool { return !view.Joining() && !view.Forming }

// isGrowing reports whether a node is about to become a member, or has only just become one.
func isGrowing(view *replication.View) bool {
	isJoining := func(m replication.Member) bool { return m.Live && !m.Replica && !(m.Synced && view.InForce(m.ID)) }
	return time.Since(view.Since) < tickInterval || slices.ContainsFunc(view.Members, isJoining)
}

// Resolve is like IsAtomic, but briefly waits for a database that is pending or being created. If that does not
// finish, it fails with errkind.ErrDatabaseBusy, except that a pending database can be read. d may be nil.
func (d *Databases) Resolve(ctx context.Context, number int, l level, isWrite bool) (isAtomic bool, err error) {
	if d == nil {
		return false, nil
	}
	m := d.mode(number)
	for {
		isAtomic, err = d.IsAtomic(ctx, number, l)
		if err != nil {
			return false, err
		}
		if isAtomic && !d.isBeingCreated(number) && (m.isCreated.Load() || d.isStillAtomic(number)) ||
			!isAtomic && !d.isPending(number) {
			if m.awaitedSince.Load() != nil {
				m.awaitedSince.Store(nil)
			}
			return isAtomic, nil
		}
		if !d.mayWait(number) || sleep.For(ctx, confirmationPause) != nil {
			break
		}
	}
	if !isAtomic && !isWrite {
		return false, nil
	}
	return false, errkind.Errorf(errkind.ErrDatabaseBusy,
		"Database %d is not atomic yet: %s. Nothing was written. Retry, or run: snakes status",
		number, d.describeWait(number))
}

// isStillAtomic reports false if the head that IsAtomic has found was that of a creation that has been cancelled.
func (d *Databases) isStillAtomic(number int) bool {
	return d.HasHead(number) || !d.mode(number).isKnown(d.cfg.Replica.Members.View())
}

// mayWait reports whether a client should keep waiting for the creation of a database.
func (d *Databases) mayWait(number int) bool {
	if listed := d.listed[number]; listed != nil {
		listed.isNeeded.Store(true)
	}
	if !hasFormed(d.cfg.Replica.Members.View()) {
		return false
	}
	awaitedSince := &d.mode(number).awaitedSince
	awaitedSince.CompareAndSwap(nil, new(time.Now()))
	since := awaitedSince.Load()
	return since == nil || time.Since(*since) < creationPatience
}

// describeWait returns what the creation of a database is waiting for, as a clause.
func (d *Databases) describeWait(number int) string {
	if !hasFormed(d.cfg.Replica.Members.View()) {
		return "the cluster has not formed"
	}
	if down := d.memberNames(isDownMember); down != "" {
		return "the creation needs all members, and these are down: " + down
	}
	if err := d.checkMembers(number); err != nil {
		return strings.TrimSuffix(errkind.DetailWithoutLevel(err), ".")
	}
	if down := d.describeDownReplicas(); down != "" {
		return "the creation " + down
	}
	if h := d.localHead(number, nil); h != nil && h.State == Creating {
		isMissing := func(m replication.Member) bool { return !slices.Contains(h.Confirmed, m.ID) }
		return "the creation waits for " + cmp.Or(d.memberNames(isMissing), "a last check")
	}
	return "the creation is about to start"
}

// describeMissing sets the health of the listed databases that are not atomic. A node that is catching up
// reports none, because it may lack their heads.
func (d *Databases) describeMissing(all dbhealth.Builder) {
	view := d.cfg.Replica.Members.View()
	if !view.Synced || d.isCreationDeferred() {
		return
	}
	for number, listed := range d.listed {
		switch {
		case d.HasHead(number) && !d.isBeingCreated(number):
		case d.isPending(number):
			// Clients wait for a normal creation, so that is not an outage.
			since := listed.attemptedSince.Load()
			isLate := !hasFormed(view) || since != nil && time.Since(*since) >= creationPatience
			all[number] = dbhealth.Record{
				State: dbhealth.Pending, WaitsFor: d.describeWait(number), Unavailable: isLate,
			}
		default:
			all[number] = dbhealth.Record{State: dbhealth.Ordinary}
		}
	}
}

// AwaitListed briefly waits for the creation of the listed databases.
func (d *Databases) AwaitListed(ctx context.Context) {
	var waiting sync.WaitGroup
	for number := range d.listed {
		waiting.Go(func() {
			_, _ = d.Resolve(ctx, number, replication.LevelQuorum, false) // the caller reads the state itself
		})
	}
	waiting.Wait()
}

// isCreationDeferred reports whether this node is alone and unused, and may still join the cluster of its seeds.
// Heads would count as data, for which another such node with real data might give up its cluster.
func (d *Databases) isCreationDeferred() bool {
	if !d.cfg.HasSeeds || len(d.cfg.Replica.Members.View().Members) > 1 {
		return false
	}
	for _, listed := range d.listed {
		if listed.isNeeded.Load() {
			return false
		}
	}
	return d.cfg.Replica.Seen().Missing(new(seen.Set)) == 0
}

// createListed creates the listed databases whenever they are missing, until ctx is done.
func (d *Databases) createListed(ctx context.Context) {
	slots := make(chan struct{}, maxCreations)
	settledAt := time.Now()
	for len(d.listed) > 0 && sleep.For(ctx, tickInterval) == nil {
		view := d.cfg.Replica.Members.View()
		if !hasFormed(view) || !isGrowing(view) {
			settledAt = time.Now()
		}
		if !hasFormed(view) || isGrowing(view) && time.Since(settledAt) < growthPatience || d.isCreationDeferred() {
			continue
		}
		var attempts sync.WaitGroup
		for number, listed := range d.listed {
			if d.mode(number).isCreated.Load() && listed.isConfigured || time.Now().Before(listed.retryAt) {
				continue
			}
			slots <- struct{}{}
			attempts.Go(func() {
				defer func() { <-slots }()
				listed.retryAt = time.Now().Add(d.ensureListed(ctx, number, listed))
			})
		}
		attempts.Wait()
	}
}

// ensureListed makes one attempt to create and configure a database, and returns the pause before the next one.
func (d *Databases) ensureListed(ctx context.Context, number int, listed *listedDatabase) time.Duration {
	hides := hideNothing
	if number == 0 && d.isPristine.Load() {
		hides = hideIfPristine
	}
	listed.attemptedSince.CompareAndSwap(nil, new(time.Now()))
	isNew, err := d.create(ctx, number, listed.Settings, hides)
	if err == nil && listed.Redeliver && !listed.isConfigured {
		err = d.Configure(ctx, number, listed.Settings)
	}
	if hasKeys(err) && !listed.isOrdinary.Load() && (number != 0 || d.endPristine() == nil) {
		listed.isOrdinary.Store(true)
		d.cfg.Logger.Warn("a database of --atomic-db stays ordinary, because it has keys; see snakes status",
			"db", number)
	}
	switch {
	case err == nil:
		if isNew {
			d.cfg.Logger.Info("atomic database created", "database", number, "redeliver", listed.Redeliver)
		}
		listed.isConfigured = true
		listed.attemptedSince.Store(nil)
		listed.isOrdinary.Store(false)
		d.mode(number).awaitedSince.Store(nil)
	case listed.isOrdinary.Load():
		return ordinaryPause
	default: // clients and the status name the cause
		d.cfg.Logger.Debug("cannot create an atomic database yet", "db", number, "error", err)
	}
	return retryPause
}

// IsEmptyListed reports whether a record of archived data is the head of an empty, listed database. Such a head
// holds nothing that is worth a warning.
func (d *Databases) IsEmptyListed(archived record) bool {
	if !replication.IsHeadKey(archived.Key) || d.listed[numberOfHead(archived.Key)] == nil {
		return false
	}
	h, err := decodeHead(archived, nil)
	return err == nil && h.Keys == 0 && len(h.holds) == 0
}
