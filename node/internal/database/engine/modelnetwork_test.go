package engine_test

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
)

var errRefused = errors.New("connection refused")

// travel simulates one message between two nodes.
func (w *world) travel(ctx context.Context, from, to string) error {
	delay := time.Duration(w.latency.Load()) + w.upTo(10*time.Millisecond)
	for _, id := range []string{from, to} {
		if p := w.running(id); p != nil {
			delay += time.Duration(p.linkDelay.Load())
			if stall := p.stalls.Load(); stall != nil {
				delay += (*stall)()
			}
		}
	}
	if w.strikes(40) {
		delay = w.upTo(time.Second)
	}
	if err := sleep.For(ctx, delay); err != nil || w.connects(from, to) && !w.strikes(50) {
		return err
	}
	if w.strikes(4) {
		return cmp.Or(sleep.For(ctx, 10*time.Second), context.DeadlineExceeded)
	}
	return errRefused
}

// call executes op on another node. As in package peer, the response carries the roster and the clock.
func call[T any](ctx context.Context, from *process, id string, op func(*process) (T, error)) (T, error) {
	return callAndRepeat(ctx, from, id, from.w.strikes(20), op)
}

// callAndRepeat is call, and delivers the request once more after a delay if repeats is set.
func callAndRepeat[T any](
	ctx context.Context, from *process, id string, repeats bool, op func(*process) (T, error),
) (none T, _ error) {
	w := from.w
	if from.hasCrashed() {
		return none, errRefused
	}
	if err := w.travel(ctx, from.id, id); err != nil {
		return none, err
	}
	to := w.running(id)
	if to == nil {
		return none, errRefused
	}
	result, err := op(to)
	if repeats {
		w.background.Go(func() {
			time.Sleep(w.upTo(2 * time.Second))
			if to := w.running(id); to != nil {
				_, _ = op(to) // the response to a duplicate is discarded
			}
		})
	}
	stamp := to.ledger.Stamp()
	news := to.ledger.Knowledge()
	if to.hasCrashed() {
		return none, errRefused
	}
	if err := w.travel(ctx, id, from.id); err != nil || from.hasCrashed() {
		return none, cmp.Or(err, errRefused)
	}
	from.clock.Observe(to.clock.Last())
	if stamp != from.ledger.Stamp() {
		err = cmp.Or(from.ledger.Merge(news), err)
	}
	return result, err
}

type pendingCall context.CancelCauseFunc

func (c pendingCall) Cancel(why error) { c(why) }

// begin is call in the background. until may be zero.
func begin[T any](from *process, id string, until time.Time, done func(T, error), op func(*process) (T, error)) pendingCall {
	ctx, cancel := context.WithCancelCause(context.Background())
	go func() {
		limited, stop := context.WithDeadline(ctx, cmp.Or(until, time.Now().Add(time.Minute)))
		defer stop()
		result, err := call(limited, from, id, op)
		done(result, cmp.Or(context.Cause(ctx), err))
	}()
	return pendingCall(cancel)
}

type outcomes = []replication.Outcome

// peers implements replication.Peers.
type peers struct{ from *process }

func (n peers) BeginWrite(id string, records []replication.Record, until time.Time, done func(outcomes, error)) replication.Call {
	n.from.w.count("write calls")
	// A declined offer can be taken when it arrives again, so its duplicates set Outcome.Twice, as in package peer.
	isOffered := records[0].Offer != nil
	isTwice := isOffered && n.from.w.strikes(10)
	if isOffered {
		n.from.w.count("offers")
	}
	var hasArrived atomic.Bool
	return begin(n.from, id, until, done, func(to *process) (outcomes, error) {
		if n.from.losesWrites.Load() || hasArrived.Swap(true) && isOffered && !isTwice {
			return nil, errRefused
		}
		written := to.Replica.Write(records)
		for i := range written {
			written[i].Twice = isTwice
		}
		return written, nil
	})
}

func (n peers) BeginLookup(id, key string, done func(replication.Meta, error)) replication.Call {
	return begin(n.from, id, time.Time{}, done, func(to *process) (replication.Meta, error) { return to.Replica.Lookup(key) })
}

func (n peers) BeginLookupAll(id string, keys []string, done func(outcomes, error)) replication.Call {
	return begin(n.from, id, time.Time{}, done, func(to *process) (outcomes, error) {
		all := make(outcomes, len(keys))
		for i, key := range keys {
			must(0, replication.ValidKey(key)) // as in package peer
			all[i].Current, all[i].Err = to.Replica.Lookup(key)
		}
		return all, nil
	})
}

func (n peers) BeginFetch(id, key string, done func(replication.Record, error)) replication.Call {
	if !replication.IsHeadKey(key) {
		n.from.w.count("fetched values")
	}
	return begin(n.from, id, time.Time{}, done, func(to *process) (replication.Record, error) { return to.Replica.Fetch(key) })
}

func (n peers) BeginPromises(id string, all []replication.PromiseRequest, done func(outcomes, error)) replication.Call {
	n.from.w.count("promise calls")
	return begin(n.from, id, time.Time{}, done, func(to *process) (outcomes, error) { return to.Replica.PromiseAll(all), nil })
}

func (n peers) Silent(string, time.Time) bool { return true }

func (n peers) OpenPull(ctx context.Context, id string, mine *seen.Set) (replication.Pull, error) {
	if n.from.w.losesPulls.Load() {
		return replication.Pull{}, errRefused
	}
	news := n.from.ledger.Knowledge()
	return call(ctx, n.from, id, func(to *process) (replication.Pull, error) {
		if err := to.ledger.Merge(news); err != nil {
			return replication.Pull{}, err
		}
		return to.Replica.OpenPull(n.from.id, mine)
	})
}

func (n peers) NextPage(ctx context.Context, id string, pull, from uint64) (replication.Page, error) {
	return call(ctx, n.from, id, func(to *process) (replication.Page, error) { return to.Replica.NextPage(pull, from) })
}

func (n peers) Exchange(ctx context.Context, id string, mine replication.Status) (replication.Status, error) {
	return call(ctx, n.from, id, func(to *process) (replication.Status, error) {
		to.clock.Observe(mine.Clock)
		return to.Monitor.HandleExchange(n.from.id, mine), nil
	})
}

func (n peers) Reported(ctx context.Context, id string) ([]replication.Reported, error) {
	return call(ctx, n.from, id, func(to *process) ([]replication.Reported, error) { return to.Replica.Reported(), nil })
}

func (n peers) Range(ctx context.Context, id string, span replication.Span) (replication.RangeResult, error) {
	return call(ctx, n.from, id, func(to *process) (replication.RangeResult, error) { return to.Replica.Range(span) })
}

// agree is the roster.Send of a process.
func (n peers) agree(m roster.Message) func(context.Context, string) (roster.Reply, error) {
	return func(ctx context.Context, id string) (roster.Reply, error) {
		return call(ctx, n.from, id, func(to *process) (roster.Reply, error) {
			if !to.members.status().isSynced {
				return roster.Reply{}, errRefused
			}
			return to.ledger.Answer(m)
		})
	}
}
