package model

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/seed"
)

// slowDownByTurns slows down one of the first three machines after the other, until the faults stop.
// Pings stand for the other traffic from which nodes learn that a member is lagging.
func (w *world) slowDownByTurns() {
	for tick := 0; ; tick++ {
		w.mu.Lock()
		w.slowMachine = string(machines[tick/40%3])
		isFaulty := w.faulty
		w.mu.Unlock()
		if !isFaulty {
			return
		}
		for _, p := range w.all() {
			p.Ping()
		}
		time.Sleep(100 * time.Millisecond) // one tick
	}
}

// slowPassage is passage for a fast and reliable network with one slow machine. The random faults of
// other programs affect all members alike, so that none of them is lagging. The caller holds w.mu.
func (w *world) slowPassage(from, to string) passage {
	most := 3 * time.Millisecond
	if from == w.slowMachine || to == w.slowMachine {
		most = 150 * time.Millisecond
	}
	return passage{there: time.Duration(w.dice.Int64N(int64(most))), back: time.Duration(w.dice.Int64N(int64(most)))}
}

// seesLaggingMember reports whether p currently skips a member.
func (p *process) seesLaggingMember() bool {
	for _, m := range p.Replica.Members.View().Others {
		if p.Pace(m.ID).IsLagging {
			return true
		}
	}
	return false
}

func TestOperationsAreLinearizableWithSlowMembers(t *testing.T) {
	inBubble := bubble(t, func(p program) outcome { return run(p, mutant{}) })
	total := make(stats)
	for seed := range seed.Series(max(*programs, 8)) {
		of := mix{
			of:      map[event]int{put: 12, remove: 3, add: 12, take: 3, change: 6, get: 14},
			members: 3 + 2*int(seed%2), keys: 1, pace: 400 * time.Millisecond, pauses: 16, pause: time.Second, linear: true,
		}
		p := newProgram(rand.New(rand.NewPCG(seed, 0)).IntN, of)
		p.hasSlowMembers = true
		if seed%4 >= 2 { // one member is dead, and the majority needs the slow one
			p.steps[len(p.steps)/2] = step{what: crash, a: int(seed % 3)}
		}
		out := inBubble(p)
		if out.err != nil {
			t.Fatalf("program %d: %v\n%v", seed, out.err, p)
		}
		total.add(out.stats)
	}
	t.Log(total)
	if total["beside a lagging member"] == 0 {
		t.Error("no request has met a lagging member")
	}
}
