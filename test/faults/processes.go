package faults

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/test/cluster"
)

// processFaults are about processes that end, stand still or come back with other data.
var processFaults = []fault{
	{name: "kill -9 of one", args: soonForgotten, hold: between(600*time.Millisecond, 1800*time.Millisecond), inject: killOne},
	{name: "away while keys are deleted", args: soonForgotten, hold: between(3*time.Second, 5*time.Second), inject: killOne},
	{name: "kill -9 while it catches up", args: []string{"--sync-limit", "2MiB"}, hold: between(0, 100*time.Millisecond), inject: killCatchingUp},
	{name: "kill -9 of all", args: soonForgotten, hold: between(0, 300*time.Millisecond), inject: killAll},
	{name: "frozen node", hold: between(1200*time.Millisecond, 4*time.Second), inject: freezeOne},
	{name: "rolling restart", args: soonForgotten, hold: between(0, 200*time.Millisecond), inject: restartEach},
	{name: "old copy of a data directory", args: soonForgotten, hold: between(200*time.Millisecond, 600*time.Millisecond), inject: oldCopy},
	{name: "twins with one id", hold: between(200*time.Millisecond, 600*time.Millisecond), inject: startTwin},
	{name: "wiped disk", args: soonForgotten, hold: between(300*time.Millisecond, 800*time.Millisecond), inject: wipeDisk},
	{name: "short pauses", plain: "m", mixed: "d", load: 100, hold: between(0, 100*time.Millisecond), inject: pauseOften},
}

func between(least, most time.Duration) [2]time.Duration { return [2]time.Duration{least, most} }

// draw returns a time between two others.
func draw(random *rand.Rand, limits [2]time.Duration) time.Duration {
	return limits[0] + time.Duration(random.Int64N(int64(limits[1]-limits[0])+1))
}

func killOne(s *subject, random *rand.Rand) injury {
	victim := random.IntN(len(s.nodes))
	s.Node(victim).Kill()
	return injury{
		victims: []int{victim}, what: fmt.Sprintf("n%d killed", victim),
		heal: func() { s.Node(victim).Start() },
	}
}

// killCatchingUp kills a node, and once more while it fetches what it missed.
func killCatchingUp(s *subject, random *rand.Rand) injury {
	victim := random.IntN(len(s.nodes))
	n := s.Node(victim)
	n.Kill()
	for i := range 48 { // with large values
		s.load.Send(history.Operation{Kind: history.Put, Key: fmt.Sprintf("%sbulk%d", s.load.Prefix, i), Node: (victim + 1) % len(s.nodes)})
	}
	n.Start()
	time.Sleep(time.Duration(random.Int64N(int64(1500 * time.Millisecond))))
	n.Kill()
	return injury{
		victims: []int{victim}, what: fmt.Sprintf("n%d killed while it caught up", victim),
		heal: func() { n.Start() },
	}
}

// copyData restarts a node, and returns a copy of its data from in between.
func (s *subject) copyData(node int) string {
	n := s.Node(node)
	n.Kill()
	copied := n.CopyData()
	n.Start()
	s.AwaitMembers(settleLimit)
	return copied
}

// startTwin starts a second process with the data, and so the id, of a node that runs. It has to
// refuse.
func startTwin(s *subject, random *rand.Rand) injury {
	victim := random.IntN(len(s.nodes))
	n := s.Node(victim)
	data := s.copyData(victim)
	twin := cluster.New(s.t, cluster.Options{Nodes: 1, ClusterName: s.name}).Node(0)
	twin.PutBack(data)
	twin.Launch("--join", n.Addr())
	if code := twin.AwaitExit(settleLimit); code != 1 {
		s.t.Errorf("the twin of %s ended with exit code %d, want 1", n, code)
	}
	return injury{victims: []int{victim}, what: fmt.Sprintf("a twin of n%d", victim), heal: func() {}}
}

// killAll kills all nodes so shortly after each other that none can tell.
func killAll(s *subject, random *rand.Rand) injury {
	for _, i := range random.Perm(len(s.nodes)) {
		s.Node(i).Kill()
	}
	return injury{victims: s.allBut(), what: "all killed", heal: func() { s.startAgain(s.allBut()) }}
}

// startAgain starts nodes at the same time.
func (s *subject) startAgain(nodes []int) {
	for _, i := range nodes {
		s.Node(i).Launch()
	}
	for _, i := range nodes {
		s.Node(i).AwaitAnswer(settleLimit)
	}
}

func freezeOne(s *subject, random *rand.Rand) injury {
	victim := random.IntN(len(s.nodes))
	s.Node(victim).Freeze()
	return injury{
		victims: []int{victim}, what: fmt.Sprintf("n%d frozen", victim),
		heal: s.Node(victim).Thaw,
	}
}

// pauseOften freezes one node after another for a few milliseconds, as a busy machine does. The
// pauses are shorter than any timeout or lease, so each node continues where it was interrupted.
func pauseOften(s *subject, random *rand.Rand) injury {
	for range 40 {
		n := s.Node(random.IntN(len(s.nodes)))
		n.Freeze()
		time.Sleep(draw(random, between(10*time.Millisecond, 40*time.Millisecond)))
		n.Thaw()
		time.Sleep(20 * time.Millisecond)
	}
	return injury{what: "short pauses of all nodes", heal: func() {}}
}

func restartEach(s *subject, random *rand.Rand) injury {
	for _, i := range random.Perm(len(s.nodes)) {
		s.Node(i).Restart()
		s.AwaitMembers(settleLimit)
	}
	return injury{victims: s.allBut(), what: "each restarted", heal: func() {}}
}

// oldCopy has a node go back to what it was in the middle of the round.
func oldCopy(s *subject, random *rand.Rand) injury {
	victim := random.IntN(len(s.nodes))
	n := s.Node(victim)
	copied := s.copyData(victim)
	time.Sleep(time.Duration(random.Int64N(int64(500 * time.Millisecond))))
	n.Kill()
	n.PutBack(copied)
	return injury{
		victims: []int{victim}, diskLost: true, what: fmt.Sprintf("an old copy of n%d", victim),
		heal: func() { n.Start() },
	}
}

// wipeDisk has a node lose its disk and come back under its name.
func wipeDisk(s *subject, random *rand.Rand) injury {
	victim := random.IntN(len(s.nodes))
	n := s.Node(victim)
	n.Kill()
	n.Wipe()
	return injury{
		victims: []int{victim}, diskLost: true, what: fmt.Sprintf("the disk of n%d wiped", victim),
		heal: func() { n.Start("--join", s.Node((victim+1)%len(s.nodes)).Addr()) },
	}
}
