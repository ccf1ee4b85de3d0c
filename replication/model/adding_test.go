package model

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication"
)

// adding is a mix in which clients change one key only by updates. Each appends its number to the
// current value.
var adding = mix{
	of:      map[event]int{add: 60, get: 6, isolate: 1, cut: 1, crash: 1, skew: 2},
	members: 3, keys: 1, pace: 25 * time.Millisecond, pauses: 16, pause: 8 * time.Second,
}

// additions are the results that clients received for their updates.
type additions struct {
	mu  sync.Mutex // guards all
	all []addition
}

type addition struct {
	number, what string
	answer       []byte              // the resulting value; nil if the update failed
	written      replication.Written // whether a failed update may have been applied
}

// add appends the client's number to the value of a key.
func (p *process) add(i int, s step, what string) error {
	a := addition{number: fmt.Sprint(i), what: what}
	level := s.level
	if level == replication.LevelOne {
		level = replication.LevelQuorum
	}
	var answer []byte
	change := func(current replication.Record) (replication.Record, bool) {
		answer = fmt.Appendf(slices.Clip(current.Value), " %s", a.number)
		return replication.Record{Value: answer}, true
	}
	_, err := p.Update(context.Background(), s.key, level, change)
	missed, isMissed := errors.AsType[*replication.QuorumError](err)
	if p.w.mutant.repeats && isMissed && missed.Written == replication.WrittenUnknown {
		_, err = p.Update(context.Background(), s.key, level, change)
		missed, isMissed = errors.AsType[*replication.QuorumError](err)
	}
	switch {
	case p.hasEnded():
		a.written = replication.WrittenUnknown
	case isMissed:
		a.written = missed.Written
	case err != nil:
		a.written = replication.WrittenNo
	default:
		a.answer = answer
	}
	p.w.additions.mu.Lock()
	defer p.w.additions.mu.Unlock()
	p.w.additions.all = append(p.w.additions.all, a)
	return err
}

// unordered checks that the final value matches the result of each update, and that none was
// applied twice.
func (w *world) unordered() {
	w.additions.mu.Lock()
	defer w.additions.mu.Unlock()
	processes := w.all()
	if len(w.additions.all) == 0 || len(processes) == 0 {
		return
	}
	current, _ := processes[0].volume.Memory.Get("k") // all nodes have converged by now
	value, found := string(current.Value), make(map[string]int)
	for number := range strings.FieldsSeq(value) {
		found[number]++
	}
	for _, a := range w.additions.all {
		n := found[a.number]
		switch {
		case a.answer != nil && !strings.HasPrefix(value+" ", string(a.answer)+" "):
			w.breaks("change: %s was answered %q, and in the end there is %q", a.what, a.answer, value)
		case n > 1, a.written == replication.WrittenNo && n > 0:
			w.breaks("change: %s, written %q, took place %d times: %q", a.what, a.written, n, value)
		}
	}
}
