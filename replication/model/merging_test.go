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

// merging is a mix of read-modify-write clients (see merged), without roster changes or lost disks.
var merging = mix{
	of:      map[event]int{put: 5, cut: 2, isolate: 1, crash: 1},
	merges:  true,
	members: 3, keys: 3, pace: 700 * time.Millisecond, pauses: 16, pause: 20 * time.Second,
}

// merged tracks clients that each write the value that they read plus their own number. A value
// thus lists the writes that it knowingly replaced.
//
// A quorum write includes every number that a majority had before, because such writes are totally
// ordered. Every write also includes the earlier writes of its process, even those that are not
// durable yet.
type merged struct {
	agreeing chan struct{} // a semaphore that serializes quorum writes

	mu     sync.Mutex // guards the fields below
	agreed numbers
	acked  numbers
	begun  map[*process]numbers
	// had are the numbers that a majority held at some time, and raced are those that were written
	// during a quorum write. If two concurrent writes both reach a majority, the later one wins
	// without leaving a conflicting value.
	had, raced numbers
	agrees     map[string]time.Time // until when a quorum write of the key may be in flight
}

// numbers holds a set of client numbers per key.
type numbers map[string]map[string]bool

func (n numbers) add(key string, more map[string]bool) {
	if n[key] == nil {
		n[key] = make(map[string]bool)
	}
	maps.Copy(n[key], more)
}

// write writes key through p, at consistency level one or, every third time, at the default level.
func (m *merged) write(p *process, i int, key string) error {
	level, number := replication.LevelOne, fmt.Sprint(i)
	if i%3 == 0 {
		m.agreeing <- struct{}{}
		defer func() { <-m.agreeing }()
		level = replication.LevelDefault
	}
	// Each write gets a distinct instant. Otherwise two clients could build their values in one
	// order and get their versions in the other.
	time.Sleep(time.Duration(i+1) * time.Nanosecond)
	// No fake time passes between this read and the coordinator's own.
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

// look records the numbers that a majority has now.
func (m *merged) look(w *world, key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.had.add(key, w.withMajority(key))
}

// withMajority returns the numbers that are in the value of key on a majority of nodes.
func (w *world) withMajority(key string) map[string]bool {
	holders := make(map[string]int)
	for _, d := range w.disks { // this mix never replaces a disk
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

// numbersIn returns the numbers in a value.
func numbersIn(value []byte) map[string]bool {
	found := make(map[string]bool)
	for number := range strings.FieldsSeq(string(value)) {
		found[number] = true
	}
	return found
}

// lost returns an error if an acknowledged number is neither in the key's value nor in a
// conflicting value.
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
