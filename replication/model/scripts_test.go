package model

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// script is a linearizable program whose messages are delayed and lost on purpose, for histories that random programs
// rarely produce. Its methods name machines by their letters.
type script struct {
	*world
	clients sync.WaitGroup
	steps   int
}

// runScript runs a script on three members, and returns the violations.
func runScript(t *testing.T, p program, with mutant, run func(*script)) error {
	p.members = 3
	p.linear = true
	return bubble(t, func(p program) error {
		s := &script{world: newWorld(p, with)}
		s.mu.Lock()
		s.faulty = false
		s.links = make(map[string]passage)
		s.mu.Unlock()
		done := make(chan struct{})
		s.background.Go(func() { s.gossip(done) })
		if p.replicas {
			s.startReplicas()
		}
		time.Sleep(10 * time.Second)
		s.request(put, "b")
		time.Sleep(3 * time.Second)
		run(s)
		s.link("", "", passage{})
		s.clients.Wait()
		time.Sleep(10 * time.Second)
		s.request(get, "b")
		s.nonlinear()
		close(done)
		s.end()
		return s.verdict()
	})(p)
}

// link sets the passage of the requests from some machines to others. Without machines, it resets all links.
func (s *script) link(from, to string, way passage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if from == "" {
		clear(s.links)
	}
	for _, a := range from {
		for _, b := range to {
			s.links[string(a)+string(b)] = way
		}
	}
}

func (s *script) on(machine string) *process { return s.at(strings.Index(machines, machine)) }

// start starts a request, and returns a function that waits for it.
func (s *script) start(what event, machine string) (wait func()) {
	s.steps++
	i := s.steps
	p := s.on(machine)
	done := make(chan struct{})
	s.clients.Go(func() {
		defer close(done)
		_ = p.race(i, step{what: what, key: "k", level: replication.LevelQuorum}) // the history has the result
	})
	return func() { <-done }
}

func (s *script) request(what event, machine string) { s.start(what, machine)() }

// overtakenWrite lets a, whose clock is behind, miss a write and then coordinate another one. before runs between the
// two. A read through c has started before both, and reaches a only afterwards. If a has stored the second write below
// the first, the read returns it, and later reads return the first.
func (s *script) overtakenWrite(before func()) {
	s.machines["a"].ahead.Store(int64(-time.Minute))
	s.machines["b"].ahead.Store(int64(time.Hour)) // further ahead than the clock of a follows
	s.link("c", "ab", passage{there: 400 * time.Millisecond})
	s.link("a", "bc", passage{lost: true, silently: true})
	s.link("b", "a", passage{lost: true, silently: true})
	read := s.start(get, "c")
	time.Sleep(10 * time.Millisecond)
	s.link("c", "b", passage{lost: true, silently: true})
	time.Sleep(50 * time.Millisecond) // until the read has been hedged
	s.request(put, "b")
	before()
	s.start(put, "a")
	time.Sleep(100 * time.Millisecond)
	s.link("c", "a", passage{})
	read()
}

func peersAreSynced(v *replication.View) {
	v.Members = slices.Clone(v.Members)
	for i := range v.Members {
		v.Members[i].Synced = v.Members[i].Synced || v.Members[i].ID != v.Self
	}
}

// trustedProbes reports that no peer has a record. With peersAreSynced, a write is then sent although no majority has
// confirmed its version.
type trustedProbes struct{ replication.Peers }

// BeginLookupAll implements replication.Peers.
func (trustedProbes) BeginLookupAll(_ string, keys []string, answer func([]replication.Outcome, error)) replication.Call {
	answer(make([]replication.Outcome, len(keys)), nil)
	return begun{func(error) {}}
}

// Each script must pass, and must fail with its mutant.
func TestScriptsDetectUnconfirmedWrites(t *testing.T) {
	storesFirst := func(p *process, records []replication.Record) []replication.Record {
		p.w.background.Go(func() { p.Replica.Write(withoutOffers(records)) })
		return records
	}
	sendsToReplicas := func(p *process, records []replication.Record) []replication.Record {
		peers{p}.BeginWrite(p.w.at(3).id, withoutOffers(records), time.Time{}, func([]replication.Outcome, error) {})
		return records
	}
	for name, c := range map[string]struct {
		program program
		mutant  func(*process, *replication.Config)
		run     func(*script)
	}{
		"coordinator stores its offer": {
			program{offers: true},
			sendingOffers(storesFirst),
			func(s *script) { s.overtakenWrite(func() {}) },
		},
		"offer is sent to a replica": {
			program{offers: true, replicas: true},
			sendingOffers(sendsToReplicas),
			func(s *script) {
				s.link("b", "d", passage{lost: true, silently: true})
				s.overtakenWrite(func() {
					s.clients.Go(func() { // as a pull would
						time.Sleep(50 * time.Millisecond)
						s.on("a").Replica.Write([]replication.Record{must(s.on("d").volume.Get("k"))})
					})
				})
			},
		},
		"write is sent while a member catches up": {
			program{},
			func(p *process, cfg *replication.Config) {
				if p.machine.name == "a" {
					cfg.Peers = trustedProbes{cfg.Peers}
					cfg.Members = changedView{cfg.Members, peersAreSynced}
				}
			},
			func(s *script) {
				s.overtakenWrite(func() {
					a := s.on("a")
					a.update(func() { a.peers[s.on("b").id].synced = false })
					a.Failed(s.on("c").id, time.Now(), errRefused)
				})
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if err := runScript(t, c.program, mutant{}, c.run); err != nil {
				t.Errorf("without the mutant: %v", err)
			}
			if err := runScript(t, c.program, mutant{config: c.mutant}, c.run); err == nil {
				t.Error("the mutant goes unnoticed")
			}
		})
	}
}
