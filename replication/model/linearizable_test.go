package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// racing is a mix in which plain writes, updates, optimistic transactions and reads of one key overlap,
// while messages are delayed for seconds and clocks disagree. Its history must be linearizable.
var racing = mix{
	of:      map[event]int{put: 12, remove: 4, add: 14, take: 4, change: 6, get: 12, skew: 3, isolate: 1, crash: 1},
	members: 3, keys: 1, pace: 60 * time.Millisecond, pauses: 16, pause: 2 * time.Second, linear: true,
}

// racingFive is the same with five members, where the coordinator and one peer are not a majority.
var racingFive = func() mix { m := racing; m.members = 5; return m }()

// watching is a linearizable mix in which a watched key is often created and deleted again.
var watching = mix{
	of:      map[event]int{put: 4, remove: 4, take: 2, change: 4, get: 1},
	members: 3, keys: 1, pace: 200 * time.Millisecond, pauses: 16, pause: 2 * time.Second, linear: true,
}

// lagging is a linearizable mix in which nodes with slow clocks miss writes and then coordinate others.
var lagging = mix{
	of:      map[event]int{put: 12, add: 2, get: 10, isolate: 5, skew: 5},
	members: 3, keys: 1, pace: 300 * time.Millisecond, pauses: 16, pause: 2 * time.Second, skew: time.Minute, linear: true,
}

// rebooting is a linearizable mix in which replicas lose power and return while a proposer has their promises.
var rebooting = mix{
	of:      map[event]int{add: 20, put: 2, get: 1, crash: 12, skew: 6},
	members: 3, keys: 1, pace: 300 * time.Millisecond, pauses: 16, pause: 2 * time.Second, skew: 20 * time.Second, linear: true, stalls: true,
}

func TestMixedOperationsAreLinearizable(t *testing.T) { holds(t, racing) }

// operation is one request of a client and its result. The value of a key is a list of step numbers.
type operation struct {
	what    event // put, remove, add (append), take (get and delete), get, watch or change (exec)
	step    int
	level   replication.Level
	node    string
	found   string // the value that add, take, get or watch saw; empty if there was none
	unknown bool   // the request failed but may take effect
}

// watch is the first half of a change in a linearizable mix. It does not occur in programs.
const watch = events

// register is the sequential specification of a key.
type register struct {
	value    string
	watchers uint64 // a bit for each step whose watch has seen no write yet
}

func (r register) apply(op operation) (legal bool, next register) {
	number, bit := fmt.Sprint(" ", op.step), uint64(1)<<op.step
	legal = op.unknown || op.found == r.value
	switch op.what {
	case put:
		return true, register{value: number}
	case add:
		return legal, register{value: r.value + number}
	case remove, take:
		if r.value != "" {
			r = register{}
		}
		return legal || op.what == remove, r
	case watch:
		return legal, register{r.value, r.watchers | bit}
	case change:
		if r.watchers&bit == 0 {
			return op.unknown, r
		}
		return true, register{value: number}
	}
	return legal, r
}

// history records the operations of a program.
type history struct {
	stalls bool // see program

	mu         sync.Mutex // guards the fields below
	clock      int64
	operations []porcupine.Operation
}

// record runs a request and adds it to the history, unless it certainly had no effect and returned
// nothing. do returns the value that it found.
func (h *history) record(p *process, op operation, do func() (found string, err error)) error {
	h.mu.Lock()
	h.clock++
	call := h.clock
	h.mu.Unlock()
	found, err := do()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clock++
	returned := h.clock
	missed, isMissed := errors.AsType[*replication.QuorumError](err)
	switch isRead := op.what == get || op.what == watch; {
	case err == nil && !p.hasEnded():
		op.found = found
	case !isRead && (p.hasEnded() || isMissed && missed.Written == replication.WrittenUnknown):
		op.unknown, returned = true, math.MaxInt64
	default:
		return errors.Join(err, errRefused)
	}
	h.operations = append(h.operations, porcupine.Operation{Input: op, Call: call, Return: returned})
	return err
}

// race executes step i of a linearizable mix.
func (p *process) race(i int, s step) error {
	ctx, h, number := context.Background(), p.w.history, fmt.Append(nil, " ", i)
	op := operation{what: s.what, step: i, level: s.level, node: p.machine.name}
	if op.level == replication.LevelOne {
		op.level = replication.LevelDefault
	}
	var watched version.Version
	var existed bool
	read := func() (string, error) {
		record, receipt, err := p.Get(ctx, s.key, op.level)
		if watched, existed = receipt.Version, err == nil; errors.Is(err, replication.ErrNotFound) {
			err = nil
		}
		return string(record.Value), err
	}
	update := func(f changeFunc) error {
		return h.record(p, op, func() (found string, err error) {
			recording := func(current replication.Record) (replication.Record, bool) {
				if h.stalls && p.w.draw(2) == 0 { // as if the process were paused while it has the promises
					time.Sleep(p.w.upTo(3 * time.Second))
				}
				found = string(current.Value)
				return f(current)
			}
			if p.w.mutant.joinsLate && op.what != change {
				err = p.rounds.update(p, s.key, recording)
			} else {
				_, err = p.Update(ctx, s.key, op.level, recording)
			}
			return found, err
		})
	}
	switch s.what {
	case get:
		return h.record(p, op, read)
	case put:
		return h.record(p, op, func() (string, error) { _, err := p.Put(ctx, s.key, number, "", op.level); return "", err })
	case remove:
		return h.record(p, op, func() (string, error) { _, err := p.Delete(ctx, s.key, op.level); return "", err })
	case add:
		return update(func(r replication.Record) (replication.Record, bool) {
			return replication.Record{Value: slices.Concat(r.Value, number)}, true
		})
	case take:
		return update(func(replication.Record) (replication.Record, bool) { return replication.Record{Deleted: true}, true })
	}
	first := op
	if first.what = watch; h.record(p, first, read) != nil {
		return errRefused
	}
	time.Sleep(p.w.upTo(500 * time.Millisecond))
	return update(func(r replication.Record) (replication.Record, bool) {
		isSame := r.Version == watched || p.w.mutant.watchesExistence && !existed && len(r.Value) == 0
		return replication.Record{Value: number}, isSame
	})
}

// nonlinear checks that the history is linearizable.
func (w *world) nonlinear() {
	if w.history == nil {
		return
	}
	w.history.mu.Lock()
	defer w.history.mu.Unlock()
	seen := make(map[string]bool)
	for _, o := range w.history.operations {
		for number := range strings.FieldsSeq(o.Input.(operation).found) {
			seen[number] = true
		}
	}
	// A failed write whose value nobody saw need not have happened. Omitting it keeps the search short.
	operations := slices.DeleteFunc(w.history.operations, func(o porcupine.Operation) bool {
		op := o.Input.(operation)
		return op.unknown && op.what != remove && op.what != take && !seen[fmt.Sprint(op.step)]
	})
	// Failed deletes are interchangeable, so only the order of their calls is tried, not all subsets.
	slices.SortFunc(operations, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	turns := make(map[int]int) // by step
	for _, o := range operations {
		if op := o.Input.(operation); op.unknown && (op.what == remove || op.what == take) {
			turns[op.step] = len(turns)
		}
	}
	type state struct {
		register
		failedDeletes int
	}
	specification := porcupine.Model{
		Init: func() any { return state{} },
		Step: func(before, input, _ any) (legal bool, after any) {
			s, op := before.(state), input.(operation)
			legal, s.register = s.apply(op)
			if turn, isFailedDelete := turns[op.step]; isFailedDelete {
				legal, s.failedDeletes = turn == s.failedDeletes, turn+1
			}
			return legal, s
		},
	}
	if porcupine.CheckOperations(specification, operations) {
		return
	}
	var b strings.Builder
	for _, o := range operations {
		op := o.Input.(operation)
		name := "watch"
		if op.what != watch {
			name = op.what.String()
		}
		fmt.Fprintf(&b, "\n  %3d to %3d: %s %d at %s, %v, found %q, unknown %t", o.Call, min(o.Return, 999), name, op.step, op.node, op.level, op.found, op.unknown)
	}
	w.breaks("the history is not linearizable:%s", b.String())
}
