package faults

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/test/cluster"
	"github.com/protocol7/snakes/test/contents"
)

const (
	// usualPause is what a client rests at most between two requests, unless the fault says
	// otherwise.
	usualPause = 4 * time.Millisecond
	// recoveryLimit is how long after the end of a fault all nodes may take to be ready and to
	// have the same.
	recoveryLimit = 15 * time.Second
	// settleLimit is how long rounds wait for that at most, so that a slow recovery is told from
	// none.
	settleLimit = 40 * time.Second
	// linearLimit is how long one key's operations may take to be ordered.
	linearLimit = 5 * time.Second
	// members is how many nodes a subject has.
	members = 3
)

// fault is one way to hurt a cluster.
type fault struct {
	name    string
	network cluster.Network
	// pause is what clients rest at most between two requests, usualPause by default.
	pause time.Duration
	// plain and mixed override the settings of the clients, see history.Clients.
	plain, mixed string
	// clocks: the clocks of the nodes can be set.
	clocks bool
	// args are added to the command lines of all nodes.
	args []string
	// needs returns what this machine lacks for it; nil: nothing is needed.
	needs func() error
	// mount has more options of the disks, if the nodes have their own.
	mount string
	// prepare changes the nodes before they start, or skips the test where this machine lacks
	// something. nil: nothing is to be done.
	prepare func(s *subject, mount string)
	// hold is how long it lasts, at least and at most.
	hold [2]time.Duration
	// apart is how long after it the next begins at least while 'snakes check' looks, and load the
	// percentage of that, if it is not the default.
	apart time.Duration
	load  int
	// inject hurts the subject. What it draws comes from random.
	inject func(s *subject, random *rand.Rand) injury
}

// injury is a fault that has begun.
type injury struct {
	victims  []int // nodes that may refuse clients
	outvoted []int // nodes that reach no majority from now on until heal
	diskLost bool  // a node has lost what was on its disk
	// misled: a sync that was under way when a disk failed may have done nothing and returned
	// success, see volume.Cut, and its node told others and clients before it was ended.
	misled bool
	heal   func() // ends it; processes run again when it returns
	what   string // it did, for messages
}

// report is what came of one round.
type report struct {
	seed       uint64
	what       string
	operations int
	wrong      []string
	// window is the longest time in which no request with default levels was answered well at a
	// node that was not hit, and failed are those of them that were not answered well at all.
	window time.Duration
	failed []history.Operation
	// recovery is the time from the end of the fault until all nodes were ready and had the same.
	recovery  time.Duration
	undecided int      // keys with an order that took too long to find
	twice     []string // counterexamples in which a write took effect twice
	history   *history.History
}

// runRound hurts the subject under load, heals it and checks all that clients saw.
func (s *subject) runRound(f fault, seed uint64) report {
	random := rand.New(rand.NewPCG(seed, 1))
	s.rounds++
	h := history.New()
	load := &history.Clients{
		History: h, Nodes: s.nodes, Prefix: fmt.Sprintf("r%d", s.rounds), Plain: s.plain, Mixed: s.mixed, Misuse: true, Seed: seed,
		Rest: func(random *rand.Rand, _ history.Operation) time.Duration {
			return time.Duration(random.Int64N(int64(cmp.Or(f.pause, usualPause))))
		},
	}
	s.load = load
	load.PutOnce()
	load.Start()
	time.Sleep(draw(random, between(200*time.Millisecond, 500*time.Millisecond)))

	hit := h.Now()
	wound := f.inject(s, random)
	hurt := h.Now()
	stopWatching := s.watchMembers(wound)
	var deletes sync.WaitGroup
	deletes.Go(func() { load.DeleteOnce(s.allBut(wound.victims...)) })
	time.Sleep(draw(random, f.hold))
	deletes.Wait()
	healing := h.Now()
	miscounted := stopWatching()
	wound.heal()
	healed := time.Now()
	whole := h.Now()
	time.Sleep(draw(random, between(200*time.Millisecond, 400*time.Millisecond)))
	load.Stop()

	if wound.misled {
		h.Doubt(wound.victims, history.Period{From: hit, To: whole})
	}
	r := report{seed: seed, what: wound.what, operations: len(h.Operations), wrong: miscounted, history: h}
	settled, err := s.settleIn(settleLimit)
	r.recovery = settled.Sub(healed)
	if err != nil {
		r.wrong = append(r.wrong, fmt.Sprintf("not recovered %v after the end of the fault: %v", r.recovery.Round(time.Millisecond), err))
		return r
	}
	if r.recovery > recoveryLimit {
		r.wrong = append(r.wrong, fmt.Sprintf("recovered %v after the end of the fault, want %v", r.recovery.Round(time.Millisecond), recoveryLimit))
	}
	c := history.Circumstances{Victims: wound.victims, Outvoted: map[int]history.Period{}, DiskLost: wound.diskLost, Legacy: s.legacy}
	for _, node := range wound.outvoted {
		c.Outvoted[node] = history.Period{From: hurt, To: healing}
	}
	s.judgeRound(&r, c, load.Prefix, wound)
	plain := slices.DeleteFunc(slices.Clone(h.Operations), func(o history.Operation) bool {
		return o.Setting != "d" || slices.Contains(wound.victims, o.Node)
	})
	r.window, r.failed = errorWindow(plain, history.Period{From: hit, To: healing}), failedRequests(plain)
	if len(wound.victims) <= 1 {
		for _, o := range r.failed {
			r.wrong = append(r.wrong, fmt.Sprintf("%v: not served, though one node of three may fail", o))
		}
	}
	return r
}

// judgeRound checks what clients saw and what there is in the end.
func (s *subject) judgeRound(r *report, c history.Circumstances, prefix string, wound injury) {
	has, err := contents.Scan(s.nodes)
	if err != nil {
		r.wrong = append(r.wrong, err.Error())
		return
	}
	if c.Final, err = contents.Values(s.nodes, has, prefix); err != nil {
		r.wrong = append(r.wrong, err.Error())
	}
	if asides := s.countAsides(); asides > s.asides && !wound.diskLost && !wound.misled {
		r.wrong = append(r.wrong, "a node set its data aside, since it lacks what it told others, and no disk was lost")
	} else {
		s.asides = asides
	}
	r.wrong = append(r.wrong, s.compareWithEarlier(has, r.history.Operations)...)
	r.wrong = append(r.wrong, history.Check(r.history.Operations, c)...)
	for letter, setting := range history.Settings {
		if setting.Quorate {
			found := history.OrderOf(r.history.Operations, letter, linearLimit)
			r.wrong = append(r.wrong, found.Violations(s.legacy)...)
			r.twice = append(r.twice, found.Twice...)
			r.undecided += found.Undecided
		}
	}
}

// watchMembers asks the nodes that were not hit how many members there should be, which no fault
// changes (I8). stop returns the wrong answers.
func (s *subject) watchMembers(wound injury) (stop func() []string) {
	wrong := map[string]bool{}
	end := cluster.Repeat(200*time.Millisecond, func() {
		for _, i := range s.allBut(wound.victims...) {
			n := s.Node(i)
			if m, err := n.Members(); err == nil && m.Known != len(s.nodes) {
				wrong[fmt.Sprintf("%s counts %d members, want %d", n, m.Known, len(s.nodes))] = true
			}
		}
	})
	return func() []string {
		end()
		return slices.Sorted(maps.Keys(wrong))
	}
}

// errorWindow returns the longest time within p without a good answer to a write, or to a read,
// at any of the nodes that were asked.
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

// failedRequests returns the requests that were neither answered well, while their clients
// waited, nor meant to be refused.
func failedRequests(operations []history.Operation) []history.Operation {
	return slices.DeleteFunc(operations, func(o history.Operation) bool {
		return o.Outcome != history.Unknown && (o.Outcome != history.Refused || o.Status < 500 || o.Status == http.StatusNotImplemented)
	})
}
