package repair

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
)

const (
	// expiryPause is the time between two searches for expired values.
	expiryPause = 250 * time.Millisecond
	// expiryDelay is how long after its expiry time a value is due. By then no node returns it.
	expiryDelay = 2 * replica.ExpiryMargin
	// expiryBatch is how many tombstones are written at once while the expirer keeps up. Larger, and
	// writes of clients wait longer behind them; smaller, and each costs more.
	expiryBatch = 100
	// expiryRest is how many times as long as storing such a batch took the pause after it is, to leave
	// disks and CPUs to clients.
	expiryRest = 3
	// expiryOverdue is how long after it was due a value shows that the expirer is falling behind. It
	// then writes batches of overdueBatch without pauses.
	expiryOverdue = time.Second
	overdueBatch  = 1000
	// expiryWindow is how many batches may be in flight to other nodes, so that the round-trip time to
	// the most distant one does not set the pace.
	expiryWindow = 8
	// expiryTakeover is how much later than the responsible node the others expire a value, unless they
	// are behind themselves.
	expiryTakeover = 5 * time.Second
)

// expirer writes the tombstones of expired values that no client asks for, like the active expiry
// of Redis. By then no node returns these values any more, whatever becomes of the tombstones. So
// the expirer waits for no majority, and a node that misses a tombstone pulls it.
type expirer struct {
	cfg config
}

func (e expirer) run(ctx context.Context) {
	for wait.Sleep(ctx, expiryPause) == nil {
		if e.cfg.Replica.CheckSynced() == nil && !errors.Is(e.cfg.Store.Writable(), kv.ErrReadOnly) && !e.expireValues(ctx, true) {
			e.expireValues(ctx, false)
		}
	}
}

// expireValues writes the tombstones of expired values: of those that this node is responsible for,
// or else of those that another node should have expired a while ago. It reports whether any of them
// was overdue.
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
	for key, current := range e.cfg.Store.Ending(by.UnixMilli()) {
		if e.isResponsible(key) != areOwn {
			continue
		}
		if len(batch) == 0 { // values come oldest first, so this one shows the backlog
			if size, rest = expiryBatch, expiryRest; e.cfg.Replica.SinceExpiry(current.Ends) > expiryDelay+expiryOverdue {
				size = overdueBatch
				rest = 0
				wasBehind = true
			}
		}
		if batch = append(batch, e.cfg.Replica.TombstoneAfter(key, current.Version)); len(batch) == size {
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

// ExpiryLag returns how long ago the oldest value expired that has no tombstone yet on this node. Up
// to three seconds are normal. It is 0 if there is no such value, or the cluster time is unknown.
func (r *Repairs) ExpiryLag() time.Duration {
	for _, current := range r.expirer.expiredValues {
		return max(0, r.expirer.cfg.Replica.SinceExpiry(current.Ends))
	}
	return 0
}

// ExpiryBacklog returns how many values have expired and have no tombstone yet on this node. It
// iterates over them.
func (r *Repairs) ExpiryBacklog() (values uint64) {
	for range r.expirer.expiredValues {
		values++
	}
	return values
}

// expiredValues yields the values whose expiry time has passed, oldest first.
func (e expirer) expiredValues(yield func(string, kv.Meta) bool) {
	if now, known := e.cfg.Replica.ClusterTime(); known {
		e.cfg.Store.Ending(now.UnixMilli())(yield)
	}
}

// isResponsible reports whether this node is the one that expires the value of key: the first
// synced member in the key's order.
func (e expirer) isResponsible(key string) bool {
	current := e.cfg.Members.View()
	for i := range current.OrderFor(key) {
		if current.Members[i].Synced {
			return i == current.SelfIndex
		}
	}
	return false
}

// storeTombstones stores tombstones on this node, except those that are fenced: below a promise.
func (e expirer) storeTombstones(tombstones []kv.Record) (stored, fenced []kv.Record) {
	for i, o := range e.cfg.Replica.Write(tombstones) {
		if o.Err == nil {
			stored = append(stored, tombstones[i])
		} else if errors.Is(o.Err, kv.ErrFenced) && o.Current.Version.IsZero() {
			fenced = append(fenced, tombstones[i])
		}
	}
	return stored, fenced
}

// replicate sends the tombstones that this node has stored to all other live nodes. A fenced
// tombstone becomes a conditional write, on which the members agree.
func (e expirer) replicate(ctx context.Context, stored, fenced []kv.Record) {
	var others sync.WaitGroup
	view := e.cfg.Members.View()
	for _, m := range view.Members {
		if m.Live && m.ID != view.Self && len(stored) > 0 && m.Disk.Refusal(true) == nil {
			others.Go(func() {
				// An error is ignored because the node pulls what it misses.
				_, _ = kv.Await(ctx, func(answer func([]kv.Outcome, error)) kv.Call {
					return e.cfg.Peers.BeginWrite(m.ID, stored, time.Now().Add(kv.DefaultSilence), answer)
				})
			})
		}
	}
	others.Wait()
	var agreeing errgroup.Group
	agreeing.SetLimit(fencedWorkers)
	for _, r := range fenced {
		agreeing.Go(func() error {
			if err := e.cfg.Coordinator.BringPast(ctx, r); err != nil {
				return err
			}
			return e.cfg.Store.Unite(seen.Of(r.Version.Dot)) // a newer record is here
		})
	}
	_ = agreeing.Wait() // the next sweep retries, and a gap in the seen set is harmless
}
