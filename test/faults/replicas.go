package faults

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// replicaNodes are the indexes of the replicas in a cluster that has any. With one member, they are a
// majority of the nodes.
var replicaNodes = []int{members, members + 1}

// replicaFaults run with clients on three members and two replicas.
var replicaFaults = []fault{
	withReplicas(networkFault("replicas partitioned with one member", partitionReplicas)),
	withReplicas(fault{
		name: "kill -9 of all replicas and one member", args: shortTombstoneAge,
		hold: between(600*time.Millisecond, 1800*time.Millisecond), inject: killReplicas,
	}),
	withReplicas(fault{
		name: "frozen replica",
		hold: between(1200*time.Millisecond, 4*time.Second), inject: freezeReplica,
	}),
	withReplicas(fault{
		name: "short pauses with replicas", plain: "m", mixed: "d", load: 100,
		hold: between(0, 100*time.Millisecond), inject: pauseOften,
	}),
	withReplicas(fault{
		name: "clocks of all replicas an hour off", clocks: true,
		hold: between(time.Second, 2500*time.Millisecond), inject: shiftReplicaClocks,
	}),
	withReplicas(fault{
		name: "replica down while keys are deleted", args: shortTombstoneAge,
		hold: between(3*time.Second, 5*time.Second), inject: killReplica,
	}),
	withReplicas(fault{
		name: "removed replica returns after a purge", args: shortTombstoneAge,
		hold: between(3*time.Second, 5*time.Second), inject: removeReplica,
	}),
}

// withReplicas returns f for a cluster with replicas. Its clients do not combine w=all with r=1, which
// guarantees nothing on a replica.
func withReplicas(f fault) fault {
	f.replicas = true
	if f.mixed == "" {
		f.mixed = "qqooccccmm"
	}
	return f
}

// startReplicas adds the replicas to the running members.
func (s *testbed) startReplicas(f fault) {
	for range replicaNodes {
		n := s.AddNode("--replica", "--join", s.Node(0).Addr(), "--join", s.Node(1).Addr())
		if len(s.volumes) > 0 {
			f.prepare(s, f.mount) // mounts one for n
		}
		n.Start()
	}
	s.Await(time.Minute, "the replicas are synced", s.checkMembers)
}

// checkMembers returns an error unless each node sees exactly the nodes of the cluster, all alive and
// synced, and counts only the members.
func (s *testbed) checkMembers() error {
	if !s.hasReplicas {
		return cluster.CheckMembers(s.Running()...)
	}
	nodes := s.Nodes()
	var errs []error
	for _, observer := range nodes {
		m, err := observer.Members()
		isUnsettled := func(m cluster.Member) bool { return m.State != "alive" || !m.Synced }
		isComplete := m.Known == members && len(m.Members) == len(nodes)
		if err == nil && (!isComplete || slices.ContainsFunc(m.Members, isUnsettled)) {
			err = fmt.Errorf("%s sees %s", observer, m)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func anyReplica(random *rand.Rand) int { return replicaNodes[random.IntN(len(replicaNodes))] }

// partitionReplicas separates the replicas and one member from the other members.
func partitionReplicas(s *testbed, v int, _ *rand.Rand) activeFault {
	side := append([]int{v % members}, replicaNodes...)
	s.Cut(side, s.allBut(side...))
	return activeFault{victims: side, minority: side}
}

func killReplicas(s *testbed, random *rand.Rand) activeFault {
	victims := append([]int{random.IntN(members)}, replicaNodes...)
	for _, v := range victims {
		s.Node(v).Kill()
	}
	return activeFault{
		victims: victims, what: fmt.Sprintf("%v killed", victims),
		heal: func() { s.startAgain(victims) },
	}
}

func freezeReplica(s *testbed, random *rand.Rand) activeFault {
	victim := anyReplica(random)
	s.Node(victim).Freeze()
	return activeFault{victims: []int{victim}, what: fmt.Sprintf("n%d frozen", victim), heal: s.Node(victim).Thaw}
}

func shiftReplicaClocks(s *testbed, random *rand.Rand) activeFault {
	setAll := func(offset time.Duration) {
		for _, v := range replicaNodes {
			s.setClock(v, offset)
		}
	}
	offset := []time.Duration{-time.Hour, time.Hour}[random.IntN(2)]
	setAll(offset)
	return activeFault{
		what: fmt.Sprintf("the clocks of the replicas shifted by %v", offset),
		heal: func() { setAll(0) },
	}
}

func killReplica(s *testbed, random *rand.Rand) activeFault {
	victim := anyReplica(random)
	s.Node(victim).Kill()
	return activeFault{
		victims: []int{victim}, what: fmt.Sprintf("n%d killed", victim),
		heal: func() { s.Node(victim).Start() },
	}
}

// removeReplica kills a replica and removes it, so that the members purge tombstones without it. It returns
// with its old data.
func removeReplica(s *testbed, random *rand.Rand) activeFault {
	active := killReplica(s, random)
	name := s.Node(active.victims[0]).Name
	s.Await(settleLimit, name+" is removed", func() error {
		_, err := s.Node(0).Snakes(s.t, "forget", "--yes", name)
		return err
	})
	active.what = name + " killed and removed"
	return active
}
