package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/test/support/membertest"
)

// tick is the interval at which the simulation polls.
const tick = 250 * time.Millisecond

// world is a cluster with its clients, for one program.
type world struct {
	dice    *rand.Rand // only the program's goroutine uses it
	net     *membertest.Network
	logger  hclog.Logger
	began   time.Time
	clients *clients
	history *history
	// balancerTime is how long a stopping node waits for load balancers. It is set before the first stop.
	balancerTime time.Duration
	// Only the program's goroutine uses layout and seeds, which has the current seeds of the cluster.
	layout layout
	seeds  []*machine

	life    context.Context // done when the program ends or fails
	end     context.CancelFunc
	abort   func()         // exits the program's goroutine after a failure
	running sync.WaitGroup // all goroutines
	faults  sync.WaitGroup // the temporary faults that have not ended yet
	// steps receives the machine that has just taken a step of a roster change, if the program waits for one.
	steps   chan *machine
	changed chan struct{} // wakes inspect

	cluster  atomic.Value               // see clusterID
	machines atomic.Pointer[[]*machine] // including those that are gone
	eventAt  atomic.Pointer[time.Time]  // the time of the last step or line of the story
	names    sync.Map                   // by node id

	mu      sync.Mutex // guards the fields below
	ids     *rand.Rand
	story   []string
	failure string
}

// simulate runs a program, and fails t with its story if it violates a property.
func simulate(t *testing.T, seed uint64, program func(w *world)) {
	membertest.Simulate(t, func(t *testing.T) {
		w := &world{
			dice: rand.New(rand.NewPCG(seed, 0)), ids: rand.New(rand.NewPCG(seed, 1)),
			net: membertest.NewNetwork(), logger: hclog.NewNullLogger(), began: time.Now(), steps: make(chan *machine),
			changed: make(chan struct{}, 1),
		}
		if *logs {
			w.logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, TimeFormat: "04:05.000", Output: t.Output()})
		}
		w.life, w.end = context.WithCancel(t.Context())
		w.abort = t.FailNow
		w.machines.Store(new([]*machine))
		w.clients = newClients(w)
		w.history = &history{w: w, leavers: make(map[string][]string)}
		w.net.Delivered = func(to, message string) {
			if strings.Contains(message, `"invitation"`) {
				w.recordContact(to)
			}
		}
		w.running.Go(w.inspect)
		defer func() {
			w.end()
			w.running.Wait()
			if w.failure != "" {
				t.Errorf("seed %d: %s\n%s", seed, w.failure, strings.Join(w.story, "\n"))
			}
		}()
		program(w)
	})
}

// note adds a line to the story.
func (w *world) note(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	w.logger.Info(line)
	w.eventAt.Store(new(time.Now()))
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.life.Err() == nil {
		w.story = append(w.story, fmt.Sprintf("%8.3f s  %s", time.Since(w.began).Seconds(), line))
	}
}

// fail ends the program with a violation. Only the first one is reported.
func (w *world) fail(format string, args ...any) {
	w.note("FAILURE")
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.life.Err() == nil {
		w.failure = fmt.Sprintf(format, args...)
		w.end()
	}
}

// sleep reports whether the program is still running after d.
func (w *world) sleep(d time.Duration) bool { return sleep.For(w.life, d) == nil }

// await polls check until it returns nil, and otherwise returns its last error after the timeout.
func (w *world) await(timeout time.Duration, check func() error) error {
	deadline := time.Now().Add(timeout)
	for {
		if err := check(); err == nil || time.Now().After(deadline) || !w.sleep(tick) {
			return err
		}
	}
}

// newID returns a node id for the machine with the given name. The seed determines the ids, and so the member
// that promotes learners.
func (w *world) newID(name string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	id := fmt.Sprintf("%016x%016x", w.ids.Uint64(), w.ids.Uint64())
	w.names.Store(id, name)
	return id
}

// add starts a new machine with an empty disk. It generates a missing name or address, and the seeds default to
// all other machines.
func (w *world) add(m *machine) *machine {
	all := *w.machines.Load()
	if m.name == "" {
		m.name = nameOf(len(all))
	}
	if m.address == "" {
		m.address = addressOf(len(all))
	}
	if m.seeds == nil {
		for _, other := range w.present() {
			m.seeds = append(m.seeds, other.address)
		}
	}
	m.disk.Store(newDisk(w.newID(m.name)))
	w.machines.Store(new(append(slices.Clip(all), m)))
	w.net.Reconnect(m.address)
	w.note("start %s at %s (size %d, replica %t)", m.name, m.address, m.size, m.isReplica)
	w.start(m)
	return m
}

func nameOf(index int) string { return fmt.Sprint("n", index+1) }

func addressOf(index int) string { return fmt.Sprintf("10.0.0.%d:9000", index+1) }

// present returns the machines that are not gone.
func (w *world) present() []*machine {
	return slices.DeleteFunc(slices.Clone(*w.machines.Load()), func(m *machine) bool { return m.isGone.Load() })
}

func (w *world) processes() (all []*process) {
	for _, m := range *w.machines.Load() {
		if p := m.process.Load(); p != nil {
			all = append(all, p)
		}
	}
	return all
}

// processOf returns the process of node id, or nil if it is not running.
func (w *world) processOf(id string) *process {
	for _, m := range *w.machines.Load() {
		if p := m.process.Load(); p != nil && p.id == id {
			return p
		}
	}
	return nil
}

// reportStep reports that m has saved its roster or its synced state, or serves a pull for a catch-up.
func (w *world) reportStep(m *machine) {
	w.eventAt.Store(new(time.Now()))
	w.inspectSoon()
	select {
	case w.steps <- m:
	default:
	}
}

// awaitSteps returns the machine that takes the nth step from now, or nil if the steps stop before that.
// Simulated time does not advance before the caller blocks, so it can inject a fault right after that step.
func (w *world) awaitSteps(n int) (last *machine) {
	for range n {
		select {
		case last = <-w.steps:
		case <-time.After(8 * time.Second):
			return nil
		}
	}
	return last
}

// describe returns each running node's view of the cluster.
func (w *world) describe() string {
	var text strings.Builder
	for _, p := range w.processes() {
		s := p.Snapshot()
		fmt.Fprintf(&text, "%s sees", p.machine.name)
		for _, roster := range s.Rosters {
			fmt.Fprint(&text, " ", w.namesOf(roster))
		}
		for _, m := range s.Members {
			fmt.Fprintf(&text, " %s=%s", m.Name, m.State)
			if !m.Synced {
				text.WriteString("(unsynced)")
			}
		}
		text.WriteString("\n")
	}
	return text.String()
}
