package scale

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// Some states in which a node sees another one.
const (
	alive   = "alive"
	suspect = "suspect"
	failed  = "failed"
)

// sighting is a state of a node that another one has logged, with the time at which the log was
// read.
type sighting struct {
	id, state string
	at        time.Time
}

// parseLine parses a log line. ok is true if the line reports a state change of the node with the
// returned id and name.
func parseLine(line string) (id, name, state string, ok bool) {
	_, facts, ok := strings.Cut(line, "member changed state: ")
	if !ok {
		return "", "", "", false
	}
	for fact := range strings.FieldsSeq(facts) {
		key, value, _ := strings.Cut(fact, "=")
		switch key {
		case "id":
			id = value
		case "node":
			name = value
		case "state":
			state = value
		}
	}
	return id, name, state, id != "" && state != ""
}

// watch follows the logs of nodes. Polling fifty nodes twenty times a second would take more CPU
// time than the activity being measured.
type watch struct {
	t       testing.TB
	nodes   []*cluster.Node
	names   map[string]string // by id
	offsets []int64
	seen    [][]sighting        // by observer, in order
	states  []map[string]string // by observer and id
	killed  map[string]bool     // by name, until they are restarted
	wrongs  []sighting          // running nodes that were reported as suspect or failed
}

func newWatch(t testing.TB, nodes []*cluster.Node) *watch {
	w := &watch{
		t:       t,
		nodes:   nodes,
		names:   make(map[string]string),
		killed:  make(map[string]bool),
		offsets: make([]int64, len(nodes)),
		seen:    make([][]sighting, len(nodes)),
	}
	for range nodes {
		w.states = append(w.states, make(map[string]string))
	}
	return w
}

// readLogs reads new lines of all logs.
func (w *watch) readLogs() {
	w.t.Helper()
	for i, n := range w.nodes {
		text, err := n.LogFrom(w.offsets[i])
		if err != nil {
			w.t.Fatalf("log of %s: %v", n, err)
		}
		whole := text[:strings.LastIndexByte(text, '\n')+1]
		w.offsets[i] += int64(len(whole))
		for line := range strings.Lines(whole) {
			if id, name, state, ok := parseLine(line); ok {
				w.recordSighting(i, name, sighting{id, state, time.Now()})
			}
		}
	}
}

func (w *watch) recordSighting(observer int, name string, s sighting) {
	// Until the name of a node is known, the log shows a prefix of its id instead.
	if !strings.HasPrefix(s.id, name) || s.id == name {
		w.names[s.id] = name
	}
	w.seen[observer] = append(w.seen[observer], s)
	w.states[observer][s.id] = s.state
	if (s.state == suspect || s.state == failed) && !w.killed[w.names[s.id]] && w.nodes[observer].Running() {
		w.wrongs = append(w.wrongs, s)
	}
}

// await reads the logs until condition returns nil, and returns the time of that. It fails the test
// after d.
func (w *watch) await(d time.Duration, what string, condition func() error) time.Time {
	w.t.Helper()
	began := time.Now()
	for {
		w.readLogs()
		err := condition()
		if err == nil {
			return time.Now()
		}
		if time.Since(began) > d {
			w.t.Fatalf("timed out waiting for %q after %v: %v", what, d, err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// countOthers returns how many other nodes an observer sees in a good state.
func (w *watch) countOthers(observer int, good func(state string) bool) int {
	count := 0
	for id, state := range w.states[observer] {
		if name := w.names[id]; name != "" && name != w.nodes[observer].Name && good(state) {
			count++
		}
	}
	return count
}

// checkEach returns an error unless each running node sees all other running nodes in a good state.
func (w *watch) checkEach(good func(state string) bool) error {
	running := 0
	short := 0
	least := len(w.nodes)
	for _, n := range w.nodes {
		if n.Running() {
			running++
		}
	}
	for i, n := range w.nodes {
		if !n.Running() {
			continue
		}
		if sees := w.countOthers(i, good); sees < running-1 {
			short++
			least = min(least, sees)
		}
	}
	if short > 0 {
		return fmt.Errorf("%d of %d do not see all the others, one of them only %d", short, running, least)
	}
	return nil
}

// findSightings returns when running observers first reported, after since, that the node with a
// name is in one of states: the earliest and the latest time, and the number of observers.
func (w *watch) findSightings(name string, since time.Time, states ...string) (earliest, latest time.Time, count int) {
	for i, n := range w.nodes {
		if !n.Running() || n.Name == name {
			continue
		}
		for _, s := range w.seen[i] {
			if s.at.Before(since) || w.names[s.id] != name || !slices.Contains(states, s.state) {
				continue
			}
			count++
			if earliest.IsZero() || s.at.Before(earliest) {
				earliest = s.at
			}
			if s.at.After(latest) {
				latest = s.at
			}
			break
		}
	}
	return earliest, latest, count
}

// countWrongs returns how often since then a running node was reported as suspect or failed.
func (w *watch) countWrongs(since time.Time) wrong {
	w.readLogs()
	var sum wrong
	nodes := make(map[sighting]bool)
	for _, s := range w.wrongs {
		if s.at.Before(since) {
			continue
		}
		first := !nodes[sighting{id: s.id, state: s.state}]
		nodes[sighting{id: s.id, state: s.state}] = true
		times := &sum.Failures
		different := &sum.Failed
		if s.state == suspect {
			times = &sum.Suspicions
			different = &sum.Suspects
		}
		*times++
		if first {
			*different++
		}
	}
	return sum
}
