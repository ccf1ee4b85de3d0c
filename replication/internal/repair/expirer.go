package repair

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/internal/wait"
)

const (
	// expiryPause is the time between two sweeps for expired values.
	expiryPause = 250 * time.Millisecond
	// expiryDelay is how long after its expiry time a value is due for a tombstone. By then no node
	// returns it.
	expiryDelay = 2 * replica.ExpiryMargin
	// expiryBatch is the number of tombstones per batch while the expirer keeps up. Larger batches
	// delay client writes for longer, and smaller ones cost more per tombstone.
	expiryBatch = 100
	// expiryPauseFactor is the pause after such a batch, as a multiple of the time that it took to
	// store. It leaves disk and CPU time for clients.
	expiryPauseFactor = 3
	// expiryOverdue is how long a value must have been due for the expirer to consider itself
	// behind. It then writes batches of overdueBatch without pauses.
	expiryOverdue = time.Second
	overdueBatch  = 1000
	// confirmBatch is the number of values that one round trip to a majority confirms.
	confirmBatch = 2000
	// expiryWindow is how many batches may be in flight to other nodes, so that the round-trip time
	// to the most distant one does not set the pace.
	expiryWindow = 8
	// expiryTakeover is how much longer the other nodes wait before they expire a value in place of
	// the responsible node. They only do so if they are not behind themselves.
	expiryTakeover = 5 * time.Second
)

// expirer writes the tombstones of expired values that no client reads, like the active expiry of
// Redis. By then no node returns these values, whether or not it has the tombstones. The expirer
// therefore does not wait for a majority to store them, and a node that misses one pulls it later.
type expirer struct {
	cfg config
}

// run sweeps for expired values until ctx is done. Replicas leave that to the members, because all of
// them would otherwise take over the same values.
func (e expirer) run(ctx context.Context) {
	for wait.Sleep(ctx, expiryPause) == nil {
		if e.cfg.Replica.CheckSynced() != nil || errors.Is(e.cfg.Store.Writable(), kv.ErrReadOnly) {
			continue
		}
		e.cfg.Coordinator.CloseGaps()
		if e.cfg.Members.View().IsReplica() {
			continue
		}
		if wasBehind := e.expireValues(ctx, true); !wasBehind {
			e.expireValues(ctx, false)
		}
	}
}

// expireValues writes the tombstones of expired values. If areOwn is true, it handles the values
// that this node is responsible for. Otherwise it handles those that another node should have
// expired at least expiryTakeover ago. It reports whether any value was overdue.
func (e expirer) expireValues(ctx context.Context, areOwn bool) (wasBehind bool) {
	now, known := e.cfg.Replica.ClusterTime()
	if !known {
		return false
	}
	by := now.Add(-expiryDelay)
	if !areOwn {
		by = by.Add(-expiryTakeover)
	}
	var sending errgroup.Group
	sending.SetLimit(expiryWindow)
	defer sending.Wait() // the goroutines return no errors
	write := func(batch []kv.Record) (took time.Duration) {
		began := time.Now()
		stored, fenced := e.storeTombstones(batch)
		took = time.Since(began)
		sending.Go(func() error {
			e.replicate(ctx, stored, fenced)
			return nil
		})
		return took
	}
	var batch []kv.Record
	size := 0
	rest := time.Duration(0)
	for current := range e.dueValues(ctx, by, areOwn) {
		if len(batch) == 0 { // values come oldest first, so this one shows the backlog
			size = expiryBatch
			rest = expiryPauseFactor
			if e.cfg.Replica.Instant().SinceExpiry(current.Ends) > expiryDelay+expiryOverdue {
				size = overdueBatch
				rest = 0
				wasBehind = true
			}
		}
		batch = append(batch, e.cfg.Replica.TombstoneAfter(current.Key, current.Version))
		if len(batch) == size {
			took := write(batch)
			batch = nil
			if wait.Sleep(ctx, rest*took) != nil || ctx.Err() != nil {
				return true
			}
		}
	}
	if len(batch) > 0 {
		write(batch)
	}
	return wasBehind
}

// dueValues yields the values that had expired by the given time, oldest first. A majority confirms that they
// were not renewed, because this node may have fallen behind. The renewal would outrank the tombstone, but
// watches and keyspace notifications would report the key as expired.
func (e expirer) dueValues(ctx context.Context, by time.Time, areOwn bool) iter.Seq[kv.Entry] {
	return func(yield func(kv.Entry) bool) {
		var due []kv.Entry
		confirm := func() bool {
			current, err := e.cfg.Coordinator.ConfirmCurrent(ctx, due) // after an error, the next sweep retries
			due = due[:0]
			for _, entry := range current {
				if !yield(entry) {
					return false
				}
			}
			return err == nil
		}
		for key, meta := range e.cfg.Store.ScanExpiring(by.UnixMilli()) {
			if !meta.Version.IsWriteBack() && e.isResponsible(key) == areOwn {
				due = append(due, kv.Entry{Key: key, Meta: meta})
			}
			if len(due) == confirmBatch && !confirm() {
				return
			}
		}
		if len(due) > 0 {
			confirm()
		}
	}
}

// ExpiryLag returns the time since the expiry of the oldest value that has no tombstone on this
// node yet. Up to three seconds is normal. It is 0 if there is no such value or the cluster time is
// unknown.
func (r *Repairs) ExpiryLag() time.Duration {
	for _, current := range r.expirer.expiredValues {
		return max(0, r.expirer.cfg.Replica.Instant().SinceExpiry(current.Ends))
	}
	return 0
}

// ExpiryBacklog returns the number of expired values that have no tombstone on this node yet. The
// cost is proportional to the result.
func (r *Repairs) ExpiryBacklog() (values uint64) {
	for range r.expirer.expiredValues {
		values++
	}
	return values
}

// expiredValues yields the values whose expiry time has passed, oldest first.
func (e expirer) expiredValues(yield func(string, kv.Meta) bool) {
	if now, known := e.cfg.Replica.ClusterTime(); known {
		e.cfg.Store.ScanExpiring(now.UnixMilli())(yield)
	}
}

// isResponsible reports whether this node should expire key. That is the job of the first synced
// member in View.OrderFor(key).
func (e expirer) isResponsible(key string) bool {
	current := e.cfg.Members.View()
	for i := range current.OrderFor(key) {
		if current.Members[i].Synced {
			return i == current.SelfIndex
		}
	}
	return false
}

// storeTombstones applies tombstones locally. It returns the stored tombstones, and the ones that a
// promise rejected although the key has no newer record.
func (e expirer) storeTombstones(tombstones []kv.Record) (stored, fenced []kv.Record) {
	for i, o := range e.cfg.Replica.Write(tombstones) {
		if o.Err == nil {
			stored = append(stored, tombstones[i])
		} else if errors.Is(o.Err, kv.ErrFenced) {
			e.cfg.Coordinator.TrackGap(tombstones[i].Key, tombstones[i].Version)
			if o.Current.Version.IsZero() {
				fenced = append(fenced, tombstones[i])
			}
		}
	}
	return stored, fenced
}

// replicate sends the tombstones to all other live nodes, and commits each fenced tombstone
// through consensus.
func (e expirer) replicate(ctx context.Context, stored, fenced []kv.Record) {
	all := slices.Concat(stored, fenced) // a node that was never sent a write would count it as missed
	var others sync.WaitGroup
	view := e.cfg.Members.View()
	for _, m := range view.Members {
		// Errors are ignored, because the peer pulls any tombstones that it misses.
		switch {
		case !m.Live || m.ID == view.Self || len(all) == 0 || m.Disk.WriteError(true) != nil:
		case m.Replica:
			e.cfg.Peers.BeginWrite(m.ID, all, time.Now().Add(kv.DefaultStragglerTimeout), func([]kv.Outcome, error) {})
		default:
			others.Go(func() {
				_, _ = kv.Await(ctx, func(answer func([]kv.Outcome, error)) kv.Call {
					return e.cfg.Peers.BeginWrite(m.ID, all, time.Now().Add(kv.DefaultSilence), answer)
				})
			})
		}
	}
	others.Wait()
	var agreeing errgroup.Group
	agreeing.SetLimit(fencedWorkers)
	for _, r := range fenced {
		agreeing.Go(func() error { return e.cfg.Coordinator.CommitFenced(ctx, r) })
	}
	_ = agreeing.Wait() // the next sweep retries
}
