//go:build system

package scale

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/test/support/membertest"
)

var fleetSize = flag.Int("fleet", 100, "the number of nodes in TestAFleetConverges")

// fleet is three members and their replicas on a simulated network.
type fleet struct {
	t        *testing.T
	net      *membertest.Network
	members  []*membertest.Node
	replicas []*membertest.Node
	started  int
}

// simulateFleet runs test with three members that remove a replica after replicaTime.
func simulateFleet(t *testing.T, replicaTime time.Duration, test func(f *fleet)) {
	membertest.Simulate(t, func(t *testing.T) {
		f := &fleet{t: t, net: membertest.NewNetwork()}
		defer func() { killAll(slices.Concat(f.members, f.replicas)) }()
		for range 3 {
			f.members = append(f.members, f.start(membership.Config{LearnerTime: replicaTime}))
		}
		f.awaitConverged(time.Minute)
		test(f)
	})
}

func (f *fleet) start(config membership.Config) *membertest.Node {
	f.started++
	config.Name = fmt.Sprintf("n%d", f.started)
	config.Cluster = "fleet"
	config.Storage = memory{}
	if len(f.members) > 0 {
		config.Seeds = []string{f.members[0].Config.Address}
	}
	n, err := f.net.Start(config, false)
	if err != nil {
		f.t.Fatal(err)
	}
	return n
}

func (f *fleet) addReplicas(n int) {
	for range n {
		f.replicas = append(f.replicas, f.start(membership.Config{Replica: true}))
	}
}

// killReplicas kills all replicas, and reports the failed requests that the next write would cause.
func (f *fleet) killReplicas() {
	killAll(f.replicas)
	for _, n := range f.members {
		for _, r := range f.replicas {
			n.Failed(r.Config.ID, time.Now(), context.DeadlineExceeded)
		}
	}
	f.replicas = nil
}

func killAll(nodes []*membertest.Node) {
	var all sync.WaitGroup
	for _, n := range nodes {
		all.Go(n.Kill)
	}
	all.Wait()
}

// awaitConverged lets all nodes catch up, and waits until they have the same roster and each lists
// exactly the running nodes as live and synced. It returns how long that took.
func (f *fleet) awaitConverged(limit time.Duration) time.Duration {
	f.t.Helper()
	nodes := slices.Concat(f.members, f.replicas)
	for began := time.Now(); ; time.Sleep(500 * time.Millisecond) {
		lagging := 0
		for _, n := range nodes {
			s := n.Snapshot()
			if self, _ := s.Member(s.Self); self.Enrolled && !self.Synced {
				n.SetSynced(true)
			}
			isBehind := slices.ContainsFunc(s.Members, func(m membership.Member) bool { return !m.Live || !m.Synced })
			if isBehind || len(s.Members) != len(nodes) || s.Known() != 3 || n.Stamp() != nodes[0].Stamp() {
				lagging++
			}
		}
		if lagging == 0 {
			return time.Since(began)
		}
		if waited := time.Since(began); len(nodes) > 100 && waited%(2*time.Second) == 0 {
			f.t.Logf("after %v, %d of %d nodes have not converged", waited, lagging, len(nodes))
		}
		if time.Since(began) > limit {
			f.t.Fatalf("after %v, %d of %d nodes have not converged", limit, lagging, len(nodes))
		}
	}
}

func TestAFleetConverges(t *testing.T) {
	simulateFleet(t, 10*time.Minute, func(f *fleet) {
		f.addReplicas(*fleetSize - len(f.members))
		t.Logf("%d nodes converged in %v", *fleetSize, f.awaitConverged(5*time.Minute))
		f.killReplicas()
		t.Logf("the members removed all replicas %v after they were killed", f.awaitConverged(11*time.Minute))
	})
}

func liveHeap() int {
	runtime.GC()
	runtime.GC() // the first collection only moves pooled buffers to the victim cache
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// The bounds are just above the figures in the manual. Only the last replicas really run, because 10,000
// roster changes would take too long. The others are entries of the roster from the start.
func TestTenThousandDepartedReplicasStayWithinTheirBounds(t *testing.T) {
	const departed, waves, perWave = 10_000, 3, 10
	simulateFleet(t, 10*time.Second, func(f *fleet) {
		before := liveHeap()
		var state struct{ Knowledge roster.Knowledge }
		if err := json.Unmarshal(f.members[0].State(), &state); err != nil {
			t.Fatal(err)
		}
		r := &state.Knowledge.Roster
		for range departed - waves*perWave {
			r.Removed = append(r.Removed, membertest.RandomID())
		}
		slices.Sort(r.Removed)
		encoded, err := json.Marshal(state)
		for _, n := range f.members {
			if err == nil {
				err = n.Merge(encoded)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		state.Knowledge = roster.Knowledge{}
		for range waves {
			f.addReplicas(perWave)
			f.awaitConverged(time.Minute)
			f.killReplicas()
			f.awaitConverged(time.Minute)
		}
		time.Sleep(2 * time.Minute) // memberlist forgets the dead nodes
		traffic := sumsOf(f.net)
		time.Sleep(time.Minute)
		idle := sumsOf(f.net).subtract(traffic)
		writes := new(seen.Set)
		for origin := range uint64(departed) {
			if err := writes.ParseCounters(origin+1, "1-1000000"); err != nil {
				t.Fatal(err)
			}
		}
		encodedWrites, _ := writes.AppendBinary(nil)
		for _, figure := range []struct {
			what       string
			got, bound int
		}{
			{"the roster", len(f.members[0].State()), 360_000},
			{"the largest message", int(f.net.Messages.Largest.Load()), 720_000},
			{"the largest gossip packet", int(f.net.Packets.Largest.Load()), 1200},
			{"a seen set", len(encodedWrites), 130_000},
			{"idle traffic per node and second", int(idle.packetBytes+idle.streamBytes+idle.messageBytes) / 3 / 60, 60_000},
			{"memory per node", (liveHeap() - before) / len(f.members), 2 << 20},
		} {
			t.Logf("%s: %d bytes", figure.what, figure.got)
			if figure.got > figure.bound {
				t.Errorf("%s has %d bytes, want at most %d", figure.what, figure.got, figure.bound)
			}
		}
	})
}
