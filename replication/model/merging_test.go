package model

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// merging is a mix in which clients write what they found, see merged, while the members and their disks stay the same.
var merging = mix{
	of:      map[event]int{put: 5, cut: 2, isolate: 1, crash: 1},
	merges:  true,
	members: 3, keys: 3, pace: 700 * time.Millisecond, pauses: 16, pause: 20 * time.Second,
}

// merged is what clients wrote who each put down what they found, and their own number behind it: so a value tells which others it took the place
// of knowingly. Who writes at a majority found whatever a majority had before, as all of that is in one order; and a process knows what was
// written by it, also what is still on its way to its disk.
type merged struct {
	agreeing chan struct{} // has an element while somebody writes at a majority

	mu     sync.Mutex // guards the fields below
	agreed numbers
	acked  numbers
	begun  map[*process]numbers
	// had are those that a majority had at some time, and raced those that were written while somebody wrote at a majority: of two that
	// are both with a majority, the later one wins without a word.
	had, raced numbers
	agrees     map[string]time.Time // until when somebody may write the key at a majority
}

// numbers are some of clients, by key.
type numbers map[string]map[string]bool

func (n numbers) add(key string, more map[string]bool) {
	if n[key] == nil {
		n[key] = make(map[string]bool)
	}
	maps.Copy(n[key], more)
}

// write writes to key by p, at level one or, every third time, at the default level.
func (m *merged) write(p *process, i int, key string) error {
	level, number := replication.LevelOne, fmt.Sprint(i)
	if i%3 == 0 {
		m.agreeing <- struct{}{}
		defer func() { <-m.agreeing }()
		level = replication.LevelDefault
	}
	// Each write gets an instant of its own. Otherwise two clients could build their values in one order and
	// get their versions in the other.
	time.Sleep(time.Duration(i+1) * time.Nanosecond)
	// From here to the look of the coordinator no time passes.
	current, _ := p.volume.Memory.Get(key)
	found := numbersIn(current.Value)
	found[number] = true
	m.mu.Lock()
	if time.Now().Before(m.agrees[key]) {
		m.raced.add(key, map[string]bool{number: true})
	}
	if level == replication.LevelDefault {
		m.agrees[key] = time.Now().Add(replication.DefaultTimeout + replication.DefaultStragglerTimeout)
		m.agreed.add(key, p.w.withMajority(key))
		maps.Copy(found, m.agreed[key])
	}
	if m.begun[p] == nil {
		m.begun[p] = make(numbers)
	}
	maps.Copy(found, m.begun[p][key])
	m.begun[p].add(key, found)
	m.mu.Unlock()
	value := strings.Join(slices.Sorted(maps.Keys(found)), " ")
	if _, err := p.Put(context.Background(), key, []byte(value), "", level); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.acked.add(key, map[string]bool{number: true}); level == replication.LevelDefault {
		m.agreed.add(key, found)
	}
	return nil
}

// look notes what a majority has now.
func (m *merged) look(w *world, key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.had.add(key, w.withMajority(key))
}

// withMajority returns the numbers that a majority of nodes has in what it holds of key.
func (w *world) withMajority(key string) map[string]bool {
	holders := make(map[string]int)
	for _, d := range w.disks { // all of them from the start: none is replaced
		current, _ := d.memory.Get(key)
		for number := range numbersIn(current.Value) {
			holders[number]++
		}
	}
	maps.DeleteFunc(holders, func(_ string, n int) bool { return n < replication.Majority(len(w.disks)) })
	found := make(map[string]bool)
	for number := range holders {
		found[number] = true
	}
	return found
}

// numbersIn returns those in a value.
func numbersIn(value []byte) map[string]bool {
	found := make(map[string]bool)
	for number := range strings.FieldsSeq(string(value)) {
		found[number] = true
	}
	return found
}

// lost returns which numbers were acknowledged and can be found nowhere, neither in a key's value nor in what is kept beside it.
func (m *merged) lost(w *world) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, acked := range m.acked {
		for id, d := range w.disks {
			current, _ := d.memory.Get(key)
			found := numbersIn(current.Value)
			for name := range d.memory.Scan("-/lost/" + key + "/") {
				if !strings.HasPrefix(name, "-/lost/"+key+"/") {
					break
				}
				kept, _ := d.memory.Get(name)
				_, value, _ := bytes.Cut(kept.Value, []byte("\n"))
				maps.Copy(found, numbersIn(value))
			}
			for number := range acked {
				if !found[number] && !(m.had[key][number] && m.raced[key][number]) {
					return fmt.Errorf("write %s of %s is lost on node %s", number, key, w.called(id))
				}
			}
		}
	}
	return nil
}

func newMerged() *merged {
	return &merged{
		agreeing: make(chan struct{}, 1), agreed: make(numbers), acked: make(numbers), begun: make(map[*process]numbers),
		had: make(numbers), raced: make(numbers), agrees: make(map[string]time.Time),
	}
}

// The checker must not blame the product for the order of two clients that start at the same instant.
func TestSimultaneousWritesThroughOneNodeLoseNothing(t *testing.T) {
	inBubble := bubble(t, func(p program) outcome { return run(p, mutant{}) })
	for seed := range uint64(10) {
		p := program{members: 3, seed: seed, merges: true}
		for i := range 60 {
			p.steps = append(p.steps, step{what: put, key: fmt.Sprint("k", i/2), after: time.Duration(1-i%2) * time.Second})
		}
		if out := inBubble(p); out.err != nil {
			t.Fatalf("seed %d: %v", seed, out.err)
		}
	}
}
