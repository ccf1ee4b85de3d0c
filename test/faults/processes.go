package faults

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
)

// processFaults kill or freeze processes, or restart them with other data.
var processFaults = []fault{
	{
		name: "kill -9 of one", args: shortTombstoneAge,
		hold: between(600*time.Millisecond, 1800*time.Millisecond), inject: killOne,
	},
	{
		name: "node down while keys are deleted", args: shortTombstoneAge,
		hold: between(3*time.Second, 5*time.Second), inject: killOne,
	},
	{
		name: "kill -9 during catch-up", args: []string{"--sync-limit", "2MiB"},
		hold: between(0, 100*time.Millisecond), inject: killCatchingUp,
	},
	{name: "kill -9 of all", args: shortTombstoneAge, hold: between(0, 300*time.Millisecond), inject: killAll},
	{name: "frozen node", hold: between(1200*time.Millisecond, 4*time.Second), inject: freezeOne},
	{name: "rolling restart", args: shortTombstoneAge, hold: between(0, 200*time.Millisecond), inject: restartEach},
	{
		name: "old copy of a data directory", args: shortTombstoneAge,
		hold: between(200*time.Millisecond, 600*time.Millisecond), inject: oldCopy,
	},
	{name: "duplicate node id", hold: between(200*time.Millisecond, 600*time.Millisecond), inject: startDuplicate},
	{
		name: "wiped disk", args: shortTombstoneAge,
		hold: between(300*time.Millisecond, 800*time.Millisecond), inject: wipeDisk,
	},
	{
		name: "short pauses", plain: "m", mixed: "d", load: 100,
		hold: between(0, 100*time.Millisecond), inject: pauseOften,
	},
}

func between(least, most time.Duration) [2]time.Duration { return [2]time.Duration{least, most} }

// draw returns a random duration within the limits.
func draw(random *rand.Rand, limits [2]time.Duration) time.Duration {
	return limits[0] + time.Duration(random.Int64N(int64(limits[1]-limits[0])+1))
}

func killOne(s *testbed, random *rand.Rand) activeFault {
	victim := random.IntN(len(s.nodes))
	s.Node(victim).Kill()
	return activeFault{
		victims: []int{victim}, what: fmt.Sprintf("n%d killed", victim),
		heal: func() { s.Node(victim).Start() },
	}
}

// killCatchingUp kills a node, restarts it, and kills it again while it catches up.
func killCatchingUp(s *testbed, random *rand.Rand) activeFault {
	victim := random.IntN(len(s.nodes))
	n := s.Node(victim)
	n.Kill()
	for i := range 48 {
		key := fmt.Sprintf("%sbulk%d", s.load.Prefix, i) // "bulk" keys get large values
		s.load.Send(history.Operation{Kind: history.Put, Key: key, Node: (victim + 1) % len(s.nodes)})
	}
	n.Start()
	time.Sleep(time.Duration(random.Int64N(int64(1500 * time.Millisecond))))
	n.Kill()
	return activeFault{
		victims: []int{victim}, what: fmt.Sprintf("n%d killed while it caught up", victim),
		heal: func() { n.Start() },
	}
}

// copyData kills a node, copies its data directory and restarts it. It returns the path of the
// copy.
func (s *testbed) copyData(node int) string {
	n := s.Node(node)
	n.Kill()
	copied := n.CopyData()
	n.Start()
	s.AwaitMembers(settleLimit)
	return copied
}

// startDuplicate starts a second process with the data, and therefore the id, of a running node.
// That process must refuse to start.
func startDuplicate(s *testbed, random *rand.Rand) activeFault {
	victim := random.IntN(len(s.nodes))
	n := s.Node(victim)
	data := s.copyData(victim)
	twin := cluster.New(s.t, cluster.Options{Nodes: 1, ClusterName: s.name}).Node(0)
	twin.RestoreData(data)
	twin.Launch("--join", n.Addr())
	if code := twin.AwaitExit(settleLimit); code != 1 {
		s.t.Errorf("the duplicate of %s exited with code %d, want 1", n, code)
	}
	return activeFault{victims: []int{victim}, what: fmt.Sprintf("a duplicate of n%d", victim), heal: func() {}}
}

// killAll kills all nodes so quickly that none of them notices the failure of another.
func killAll(s *testbed, random *rand.Rand) activeFault {
	for _, i := range random.Perm(len(s.nodes)) {
		s.Node(i).Kill()
	}
	return activeFault{victims: s.allBut(), what: "all killed", heal: func() { s.startAgain(s.allBut()) }}
}

// startAgain starts the given nodes concurrently, and waits until they respond.
func (s *testbed) startAgain(nodes []int) {
	for _, i := range nodes {
		s.Node(i).Launch()
	}
	for _, i := range nodes {
		s.Node(i).AwaitResponse(settleLimit)
	}
}

func freezeOne(s *testbed, random *rand.Rand) activeFault {
	victim := random.IntN(len(s.nodes))
	s.Node(victim).Freeze()
	return activeFault{
		victims: []int{victim}, what: fmt.Sprintf("n%d frozen", victim),
		heal: s.Node(victim).Thaw,
	}
}

// pauseOften freezes one node after another for a few milliseconds, as a busy machine does. The
// pauses are shorter than any timeout or lease, so each node continues where it was interrupted.
func pauseOften(s *testbed, random *rand.Rand) activeFault {
	for range 40 {
		n := s.Node(random.IntN(len(s.nodes)))
		n.Freeze()
		time.Sleep(draw(random, between(10*time.Millisecond, 40*time.Millisecond)))
		n.Thaw()
		time.Sleep(20 * time.Millisecond)
	}
	return activeFault{what: "short pauses of all nodes", heal: func() {}}
}

func restartEach(s *testbed, random *rand.Rand) activeFault {
	for _, i := range random.Perm(len(s.nodes)) {
		s.Node(i).Restart()
		s.AwaitMembers(settleLimit)
	}
	return activeFault{victims: s.allBut(), what: "each restarted", heal: func() {}}
}

// oldCopy rolls a node's data directory back to a copy from the middle of the round.
func oldCopy(s *testbed, random *rand.Rand) activeFault {
	victim := random.IntN(len(s.nodes))
	n := s.Node(victim)
	copied := s.copyData(victim)
	time.Sleep(time.Duration(random.Int64N(int64(500 * time.Millisecond))))
	n.Kill()
	n.RestoreData(copied)
	return activeFault{
		victims: []int{victim}, diskLost: true, what: fmt.Sprintf("an old copy of n%d", victim),
		heal: func() { n.Start() },
	}
}

// wipeDisk empties a node's data directory. The node rejoins under the same name.
func wipeDisk(s *testbed, random *rand.Rand) activeFault {
	victim := random.IntN(len(s.nodes))
	n := s.Node(victim)
	n.Kill()
	n.Wipe()
	return activeFault{
		victims: []int{victim}, diskLost: true, what: fmt.Sprintf("the disk of n%d wiped", victim),
		heal: func() { n.Start("--join", s.Node((victim+1)%len(s.nodes)).Addr()) },
	}
}
