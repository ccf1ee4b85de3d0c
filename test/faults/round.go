package faults

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/contents"
	"github.com/protocol7/snakes/test/support/histories"
)

const (
	// defaultPause is the default for the longest pause between two requests of a client.
	defaultPause = 4 * time.Millisecond
	// recoveryLimit is how long the nodes may take after a fault until all are ready and store the
	// same data.
	recoveryLimit = 15 * time.Second
	// settleLimit is how long a round waits for recovery. It exceeds recoveryLimit, to distinguish
	// a slow recovery from none.
	settleLimit = 40 * time.Second
	// linearLimit is the timeout of the linearizability check for one key.
	linearLimit = 5 * time.Second
	// members is the number of members in a test cluster.
	members = 3
)

// fault is a failure that can be injected into a cluster, with the setup that it needs.
type fault struct {
	name    string
	network cluster.Network
	// pause is the longest pause between two requests of a client; 0 means defaultPause.
	pause time.Duration
	// plain and mixed override the settings of the clients, see history.Clients.
	plain, mixed string
	// clocks is true if the nodes need adjustable clocks.
	clocks bool
	// replicas is true if the cluster also has the replicaNodes.
	replicas bool
	// args are added to the command lines of all nodes.
	args []string
	// needs, unless nil, returns an error if this machine cannot inject the fault.
	needs func() error
	// mount holds additional mount options, if the nodes have their own disks.
	mount string
	// prepare, unless nil, configures the nodes before they start. It may skip the test.
	prepare func(s *testbed, mount string)
	// hold is the minimum and maximum duration of the fault.
	hold [2]time.Duration
	// interval is the minimum interval between two faults while 'snakes check' runs, and load its
	// --load percentage. Both may be 0.
	interval time.Duration
	load     int
	// inject starts the fault. It makes all random choices with random.
	inject func(s *testbed, random *rand.Rand) activeFault
}

// activeFault describes a fault that is in progress.
type activeFault struct {
	victims  []int // the nodes that may reject requests
	minority []int // the nodes that cannot reach a majority until heal is called
	diskLost bool  // a node has lost its data
	// falseSync is true if a sync may have reported success without effect, see volume.Volume.Cut.
	// The victims may then have acknowledged writes that they did not store.
	falseSync bool
	heal      func() // stops the fault; all processes are running when it returns
	what      string // describes the fault in messages
}

// report is the result of one round.
type report struct {
	seed       uint64
	what       string
	operations int
	violations []history.Violation
	// window is the error window, see the package documentation.
	window time.Duration
	// failed holds the default-level requests that failed on nodes that were not hit.
	failed []history.Operation
	// recovery is the time from healing the fault until all nodes were ready and stored the same
	// data.
	recovery  time.Duration
	undecided int                 // the number of keys whose linearizability check timed out
	twice     []history.Violation // counterexamples in which a write took effect twice
	history   *history.History
}

func (r *report) addViolation(anomaly history.Anomaly, format string, args ...any) {
	r.violations = append(r.violations, history.Violationf(anomaly, format, args...))
}

// runRound injects a fault under load, heals it, and checks the clients' results and the stored
// data.
func (s *testbed) runRound(f fault, seed uint64) report {
	random := rand.New(rand.NewPCG(seed, 1))
	s.rounds++
	h := history.New()
	prefix := fmt.Sprintf("r%d", s.rounds)
	load, stopClients := s.startClients(h, prefix, cmp.Or(f.pause, defaultPause), seed)
	time.Sleep(draw(random, between(200*time.Millisecond, 500*time.Millisecond)))

	injecting := h.Now()
	active := f.inject(s, random)
	injected := h.Now()
	stopWatching := s.watchMembers(active)
	var deletes sync.WaitGroup
	deletes.Go(func() { load.DeleteOnce(s.allBut(active.victims...)) })
	time.Sleep(draw(random, f.hold))
	deletes.Wait()
	healing := h.Now()
	miscounted := stopWatching()
	active.heal()
	healedAt := time.Now()
	time.Sleep(draw(random, between(200*time.Millisecond, 400*time.Millisecond)))
	stopClients()

	r := report{seed: seed, what: active.what, operations: len(h.Operations), history: h}
	for _, message := range miscounted {
		r.addViolation(histories.ChangedRoster, "%s", message)
	}
	if active.falseSync {
		histories.MarkUnknown(h, active.victims, history.Period{From: injecting, To: h.At(healedAt)})
	}
	c := histories.Circumstances{
		Victims: active.victims, Minority: map[int]history.Period{}, DiskLost: active.diskLost,
	}
	for _, node := range active.minority {
		c.Minority[node] = history.Period{From: injected, To: healing}
	}
	if s.awaitRecovery(&r, healedAt) {
		c.Final = s.checkStoredData(&r, prefix, active)
	}
	if c.Final == nil {
		// The final state of this round's keys is unknown, so later rounds must not judge them.
		for key := range h.Keys() {
			s.uncertain[key] = true
		}
	}
	r.checkHistory(c)
	r.checkAvailability(active.victims, history.Period{From: injecting, To: healing})
	return r
}

// awaitRecovery waits until the cluster has settled, and reports whether it did. It adds a
// violation to r if that took too long.
func (s *testbed) awaitRecovery(r *report, healedAt time.Time) bool {
	settled, err := s.settleIn(settleLimit)
	r.recovery = settled.Sub(healedAt)
	took := r.recovery.Round(time.Millisecond)
	if err == nil {
		if r.recovery > recoveryLimit {
			r.addViolation(histories.SlowRecovery, "recovered %v after the fault, want at most %v", took, recoveryLimit)
		}
		return true
	}
	anomaly := histories.SlowRecovery
	if errors.Is(err, errDiverged) {
		anomaly = history.DivergedReplicas
	} else if s.isPartitioned() {
		anomaly = histories.LastingPartition
	}
	r.addViolation(anomaly, "not recovered %v after the fault: %v", took, err)
	return false
}

// checkStoredData verifies the nodes' data, including the keys of earlier rounds. It returns the
// values of the keys with the given prefix, or nil if they could not be read.
func (s *testbed) checkStoredData(r *report, prefix string, active activeFault) map[string]histories.Found {
	asides := s.countAsides()
	if asides > s.asides && !active.diskLost && !active.falseSync {
		r.addViolation(history.LostWrite,
			"a node set its data aside because it lacks writes that it had reported, although no disk was lost")
	}
	s.asides = asides
	stored, err := contents.Scan(s.Nodes())
	if err != nil {
		r.addViolation(history.InvalidResponse, "%v", err)
		return nil
	}
	r.violations = append(r.violations, s.compareWithEarlier(byName(stored), r.history.Operations)...)
	final, err := contents.Values(s.nodes, stored, prefix)
	inDatabase, databaseErr := contents.Values(s.nodes, stored, databasePrefix+prefix)
	if err := errors.Join(err, databaseErr); err != nil {
		r.addViolation(history.InvalidResponse, "%v", err)
		return nil
	}
	maps.Copy(final, inDatabase)
	return byName(final)
}

// checkHistory verifies the results that the clients received.
func (r *report) checkHistory(c histories.Circumstances) {
	r.violations = append(r.violations, histories.Check(r.history.Operations, c)...)
	for letter, setting := range history.Settings {
		if setting.Quorate {
			found := history.OrderOf(r.history.Operations, letter, linearLimit)
			r.violations = append(r.violations, found.Violations()...)
			r.twice = append(r.twice, found.Twice...)
			r.undecided += found.Undecided
		}
	}
}

// checkAvailability measures the default-level requests on the nodes that were not hit. They must
// all succeed if the fault hit at most one member.
func (r *report) checkAvailability(victims []int, during history.Period) {
	plain := slices.DeleteFunc(slices.Clone(r.history.Operations), func(o history.Operation) bool {
		return o.Setting != "d" || slices.Contains(victims, o.Node)
	})
	r.window = errorWindow(plain, during)
	r.failed = failedRequests(plain)
	if len(slices.DeleteFunc(slices.Clone(victims), func(v int) bool { return v >= members })) > 1 {
		return
	}
	outages := history.FindOutages(r.history.Operations)
	for _, o := range r.failed {
		anomaly := history.FailedRequest
		if slices.ContainsFunc(outages, func(g history.Outage) bool { return g.Covers(o) }) {
			anomaly = history.DefaultLevelOutage
		}
		r.addViolation(anomaly, "%v: not served, although at most one of three members had failed", o)
	}
}

// watchMembers polls the nodes that were not hit for the size of the roster, which no fault may
// change (I8). stop describes the wrong responses.
func (s *testbed) watchMembers(active activeFault) (stop func() []string) {
	wrong := map[string]bool{}
	end := cluster.Repeat(200*time.Millisecond, func() {
		for _, i := range s.allBut(active.victims...) {
			n := s.Node(i)
			if m, err := n.Members(); err == nil && m.Known != members {
				wrong[fmt.Sprintf("%s counts %d members, want %d", n, m.Known, members)] = true
			}
		}
	})
	return func() []string {
		end()
		return slices.Sorted(maps.Keys(wrong))
	}
}

// errorWindow returns the longest time within p in which one node served no write, or no read.
func errorWindow(operations []history.Operation, p history.Period) time.Duration {
	type line struct {
		node  int
		reads bool
	}
	var longest time.Duration
	last := map[line]time.Duration{}
	slices.SortFunc(operations, func(a, b history.Operation) int { return cmp.Compare(a.End, b.End) })
	for _, o := range operations {
		at := line{o.Node, o.Kind == history.Get}
		if _, begun := last[at]; !begun {
			last[at] = p.From
		}
		if o.Answered() && last[at] < p.To {
			longest = max(longest, o.End-max(last[at], p.From))
			last[at] = o.End
		}
	}
	for _, end := range last {
		longest = max(longest, p.To-max(end, p.From))
	}
	return longest
}

// failedRequests removes the requests that succeeded in time, and the invalid ones that nodes must
// reject. It returns the rest.
func failedRequests(operations []history.Operation) []history.Operation {
	return slices.DeleteFunc(operations, func(o history.Operation) bool {
		isInvalid := o.Status < 500 || o.Status == http.StatusNotImplemented
		return o.Outcome != history.Unknown && (o.Outcome != history.Refused || isInvalid)
	})
}
