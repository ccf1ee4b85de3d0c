package scale

import (
	"fmt"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// patience is the timeout of each step. It is generous, so that no test fails on a slow machine.
const patience = 4 * time.Minute

// program is an environment variable that turns this test program into another one, see TestMain.
const program = "SNAKES_SCALE_PROGRAM"

// plan describes one round.
type plan struct {
	Nodes int
	// Together starts all nodes but the first simultaneously. Otherwise each starts when the
	// previous one responds.
	Together bool
	// Idle is the duration of the idle measurement, which starts after Rest. Zero skips it. Starve
	// is the duration for which busy loops occupy all cores.
	Rest, Idle, Starve time.Duration
	// Deaths is how many nodes are killed, one after another. Back restarts each before the next is
	// killed.
	Deaths int
	Back   bool
}

// round is the result of a plan.
type round struct {
	Plan plan
	// Launched is the time from the first start of a node to the last. Seen is the time from then
	// until each node saw all others, and Counted the time until all counted everywhere. SpentCPU
	// is the CPU time until then.
	Launched, Seen, Counted, SpentCPU time.Duration

	Idle idle

	Deaths []death

	// Starved counts the false failure reports from the start of the busy loops until all nodes saw
	// each other again. Recovered is the time from the end of the loops until then.
	Starved   wrong
	Recovered time.Duration
	// Starting counts the false failure reports until all nodes were members. Else counts the later
	// ones, except those in Starved.
	Starting, Else wrong
}

// idle is the resource usage of one node in an idle cluster.
type idle struct {
	CPU                                 float64 // of a core
	RSS                                 float64 // bytes
	Packets, Bytes, Datagrams, Segments float64 // per second; packets are IP packets with all headers
}

// death holds the times after a kill at which the first and the last other node marked the victim
// as suspect or failed (Gone), and as failed.
type death struct{ FirstGone, LastGone, FirstFailed, LastFailed time.Duration }

// wrong counts how often running nodes were reported as failed or suspect, and how many different
// ones.
type wrong struct{ Failures, Failed, Suspicions, Suspects int }

// isKnown reports whether a node in a state is not considered dead.
func isKnown(state string) bool { return state != failed }

func isAlive(state string) bool { return state == alive }

// runPlan executes a plan with a new cluster. binary is the program; empty means the one that
// package cluster builds.
func runPlan(t testing.TB, binary string, p plan) (round, *watch) {
	c := cluster.New(t, cluster.Options{Nodes: p.Nodes, Binary: binary})
	w := newWatch(t, c.Nodes())
	r := round{Plan: p}
	began := time.Now()
	r.startNodes(t, c, w)
	r.Starting = w.countWrongs(began)
	began = time.Now()
	if p.Idle > 0 {
		time.Sleep(p.Rest) // gossip about the start continues for a while
		r.Idle = measureIdle(t, w, p.Idle)
	}
	for i := range p.Deaths {
		victim := c.Node(p.Nodes - 1)
		if !p.Back {
			victim = c.Node(p.Nodes - 1 - i)
		}
		r.Deaths = append(r.Deaths, killNode(w, victim))
		if p.Back {
			victim.Launch("--join", c.Node(0).Addr())
			w.await(patience, victim.String()+" is back", func() error { return w.checkEach(isAlive) })
			delete(w.killed, victim.Name)
		}
	}
	r.Else = w.countWrongs(began)
	if p.Starve > 0 {
		r.starveNodes(t, w)
	}
	return r, w
}

// startNodes starts all nodes and waits until they see each other.
func (r *round) startNodes(t testing.TB, c *cluster.Cluster, w *watch) {
	nodes := c.Nodes()
	first := nodes[0]
	first.Launch()
	first.AwaitResponse(patience)
	launched := time.Now()
	for _, n := range nodes[1:] {
		n.Launch("--join", first.Addr())
		if !r.Plan.Together && n != nodes[len(nodes)-1] {
			n.AwaitResponse(patience)
		}
	}
	last := time.Now()
	r.Launched = last.Sub(launched)
	r.Seen = w.await(patience, "full discovery", func() error { return w.checkEach(isKnown) }).Sub(last)
	r.Counted = w.await(patience, "promotion of all nodes", func() error { return w.checkEach(isAlive) }).Sub(last)
	r.SpentCPU = sumCPUTime(t, w)
}

// killNode kills a node and waits until all others report it as failed.
func killNode(w *watch, victim *cluster.Node) death {
	w.readLogs()
	w.killed[victim.Name] = true
	at := time.Now()
	victim.Kill()
	w.await(patience, fmt.Sprintf("all see that %s failed", victim), func() error {
		running := 0
		for _, n := range w.nodes {
			if n.Running() {
				running++
			}
		}
		if _, _, count := w.findSightings(victim.Name, at, failed); count < running {
			return fmt.Errorf("%d of %d see it", count, running)
		}
		return nil
	})
	var d death
	first, last, _ := w.findSightings(victim.Name, at, suspect, failed)
	d.FirstGone = first.Sub(at)
	d.LastGone = last.Sub(at)
	first, last, _ = w.findSightings(victim.Name, at, failed)
	d.FirstFailed = first.Sub(at)
	d.LastFailed = last.Sub(at)
	return d
}

// starveNodes deprives the nodes of CPU time for the duration in the plan.
func (r *round) starveNodes(t testing.TB, w *watch) {
	w.readLogs()
	began := time.Now()
	stop := takeProcessors(t)
	time.Sleep(r.Plan.Starve)
	stop()
	stopped := time.Now()
	r.Recovered = w.await(patience, "recovery", func() error { return w.checkEach(isAlive) }).Sub(stopped)
	r.Starved = w.countWrongs(began)
}
