package simulation

import (
	"cmp"
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
)

// call sends a request to node id. As in package peer, the receiver admits the sender first, and the sender
// merges the roster that comes with the response.
func call[T any](ctx context.Context, from *process, id string, handle func(to *process) (T, error)) (none T, _ error) {
	if from.life.Err() != nil {
		return none, syscall.ECONNRESET
	}
	address, _ := from.Address(id)
	stamp := from.Stamp()
	if err := from.w.net.AwaitArrival(ctx, from.machine.address, address); err != nil {
		return none, err
	}
	to := from.w.processOf(id)
	if to == nil {
		return none, syscall.ECONNREFUSED
	}
	var response T
	err := to.Admit(ctx, from.Hello())
	if err == nil {
		response, err = handle(to)
	}
	if to.life.Err() != nil {
		return none, syscall.ECONNRESET
	}
	var state []byte
	if to.Stamp() != stamp {
		state = to.State()
	}
	timestamp := to.clock.Last()
	if err := cmp.Or(from.w.net.AwaitArrival(ctx, address, from.machine.address), from.life.Err()); err != nil {
		return none, err
	}
	from.clock.Observe(timestamp)
	if state != nil {
		if err := from.Merge(state); err != nil && !errors.Is(err, membership.ErrNotEnrolled) {
			return none, err
		}
	}
	from.Rejected(err)
	return response, err
}

// errStarved is the error of a request that would bring records to a starved machine.
var errStarved = errors.New("the transfer was interrupted")

// pending is a call that runs in its own goroutine.
type pending context.CancelCauseFunc

func (p pending) Cancel(why error) { p(why) }

// begin starts a call, and passes its result to done. The deadline may be zero.
func begin[T any](
	p *process, id string, deadline time.Time, done func(T, error), handle func(to *process) (T, error),
) replication.Call {
	ctx, cancel := context.WithCancelCause(p.life)
	go func() {
		defer cancel(nil)
		limited, stop := context.WithDeadline(ctx, cmp.Or(deadline, time.Now().Add(time.Minute)))
		defer stop()
		response, err := call(limited, p, id, handle)
		done(response, cmp.Or(context.Cause(ctx), err))
	}()
	return pending(cancel)
}

type outcomes = []replication.Outcome

func (p *process) BeginWrite(
	id string, records []replication.Record, deadline time.Time, done func(outcomes, error),
) replication.Call {
	return begin(p, id, deadline, done, func(to *process) (outcomes, error) {
		if to.machine.isStarved.Load() {
			return nil, errStarved
		}
		return to.Replication.Replica.Write(records), nil
	})
}

func (p *process) BeginLookup(id, key string, done func(replication.Meta, error)) replication.Call {
	return begin(p, id, time.Time{}, done, func(to *process) (replication.Meta, error) {
		return to.Replication.Replica.Lookup(key)
	})
}

func (p *process) BeginLookupAll(id string, keys []string, done func(outcomes, error)) replication.Call {
	return begin(p, id, time.Time{}, done, func(to *process) (outcomes, error) {
		all := make(outcomes, len(keys))
		for i, key := range keys {
			all[i].Current, all[i].Err = to.Replication.Replica.Lookup(key)
		}
		return all, nil
	})
}

func (p *process) BeginFetch(id, key string, done func(replication.Record, error)) replication.Call {
	return begin(p, id, time.Time{}, done, func(to *process) (replication.Record, error) {
		return to.Replication.Replica.Fetch(key)
	})
}

func (p *process) BeginPromises(
	id string, requests []replication.PromiseRequest, done func(outcomes, error),
) replication.Call {
	return begin(p, id, time.Time{}, done, func(to *process) (outcomes, error) {
		return to.Replication.Replica.PromiseAll(requests), nil
	})
}

// Silent is always true, because no call waits for another one here.
func (p *process) Silent(string, time.Time) bool { return true }

func (p *process) OpenPull(ctx context.Context, id string, own *seen.Set) (replication.Pull, error) {
	state := p.State()
	return call(ctx, p, id, func(to *process) (replication.Pull, error) {
		if err := to.Merge(state); err != nil {
			return replication.Pull{}, err
		}
		if p.machine.isStarved.Load() {
			return replication.Pull{}, errStarved
		}
		if !p.View().Synced {
			p.w.reportStep(to.machine)
		}
		return to.Replication.Replica.OpenPull(p.id, own)
	})
}

func (p *process) NextPage(ctx context.Context, id string, pull, from uint64) (replication.Page, error) {
	return call(ctx, p, id, func(to *process) (replication.Page, error) {
		return to.Replication.Replica.NextPage(pull, from)
	})
}

func (p *process) Exchange(ctx context.Context, id string, own replication.Status) (replication.Status, error) {
	return call(ctx, p, id, func(to *process) (replication.Status, error) {
		return to.Replication.Monitor.HandleExchange(p.id, own), nil
	})
}

func (p *process) Reported(ctx context.Context, id string) ([]replication.Reported, error) {
	return call(ctx, p, id, func(to *process) ([]replication.Reported, error) {
		return to.Replication.Replica.Reported(), nil
	})
}

func (p *process) Range(ctx context.Context, id string, span replication.Span) (replication.RangeResult, error) {
	return call(ctx, p, id, func(to *process) (replication.RangeResult, error) {
		return to.Replication.Replica.Range(span)
	})
}
