package faults

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
)

// phaseFaults kill a process during a rare event, which they detect by polling the members.
var phaseFaults = []fault{
	{
		name: "kill -9 during a promotion", args: shortTombstoneAge,
		hold: between(200*time.Millisecond, 800*time.Millisecond), inject: killPromoting,
	},
	{
		name: "kill -9 while tombstones are collected", args: shortTombstoneAge,
		hold: between(200*time.Millisecond, 800*time.Millisecond), inject: killCollecting,
	},
}

const (
	// promotionTime exceeds the time from a learner catching up until all members know of its
	// promotion.
	promotionTime = 1200 * time.Millisecond
	// collectionTime exceeds the time from purging tombstones until their files are removed.
	collectionTime = 100 * time.Millisecond
	// bulkDeletes keys are deleted by bulkDeleters goroutines, so that many tombstones are purged
	// together.
	bulkDeletes  = 300
	bulkDeleters = 10
)

// killPromoting wipes a node's disk and restarts it, so that it rejoins as a learner. It then kills
// the learner, the promoter (the member with the lowest id), or both. The kill comes within
// promotionTime after the learner becomes promotable, or after the first node reports the
// promotion.
func killPromoting(s *testbed, random *rand.Rand) activeFault {
	learner := random.IntN(len(s.nodes))
	n := s.Node(learner)
	others := s.allBut(learner)
	before, err := n.Members()
	if err != nil {
		s.t.Fatal(err)
	}
	replaced := s.memberID(before, learner)
	promoter := slices.MinFunc(others, func(a, b int) int {
		return cmp.Compare(s.memberID(before, a), s.memberID(before, b))
	})
	n.Kill()
	n.Wipe()
	n.Start("--join", s.Node(others[0]).Addr())

	early := random.IntN(2) == 0
	done := false
	s.awaitAny(others, "a learner to be promoted", func(m cluster.Members) bool {
		done = !slices.ContainsFunc(m.Members, func(m cluster.Member) bool { return m.ID == replaced })
		return done || early && isPromotable(m, replaced)
	})
	delay := time.Duration(random.Int64N(int64(promotionTime)))
	if random.IntN(2) == 1 {
		time.Sleep(delay)
	}
	victims := [][]int{{learner}, {promoter}, {learner, promoter}}[random.IntN(3)]
	for _, v := range victims {
		s.Node(v).Kill()
	}
	// Until the learner is promoted, a majority needs both other nodes.
	hit := s.allBut()
	if !slices.Contains(victims, promoter) {
		hit = victims
	}
	return activeFault{
		victims: hit, diskLost: true,
		what: fmt.Sprintf("the disk of n%d wiped, %v killed, after the promotion: %t", learner, victims, done),
		heal: func() {
			for _, v := range victims {
				s.Node(v).Start("--join", s.Node((v+1)%len(s.nodes)).Addr())
			}
		},
	}
}

// isPromotable reports whether a learner has caught up, and the member that it replaces has failed.
func isPromotable(m cluster.Members, replaced string) bool {
	is := func(fits func(cluster.Member) bool) bool { return slices.ContainsFunc(m.Members, fits) }
	return is(func(m cluster.Member) bool { return m.Learner && m.Synced }) &&
		is(func(m cluster.Member) bool { return m.ID == replaced && m.State == "failed" })
}

// memberID returns the member id of a node.
func (s *testbed) memberID(m cluster.Members, node int) string {
	member, found := m.Find(s.Node(node))
	if !found {
		s.t.Fatalf("n%d is not among the members: %v", node, m)
	}
	return member.ID
}

// awaitAny polls the given nodes for the members, until one response satisfies holds.
func (s *testbed) awaitAny(nodes []int, what string, holds func(cluster.Members) bool) {
	for deadline := time.Now().Add(settleLimit); ; time.Sleep(time.Millisecond) {
		var output cluster.Members
		for _, i := range nodes {
			m, err := s.Node(i).Members()
			if err == nil && holds(m) {
				return
			}
			output = m
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("waited %v for %s: %v", settleLimit, what, output)
		}
	}
}

// killCollecting creates many tombstones, and kills a node while it purges them.
func killCollecting(s *testbed, random *rand.Rand) activeFault {
	victim := random.IntN(len(s.nodes))
	deleteMany(s.load, s.allBut(victim))
	most := 0
	left := 0
	s.awaitAny([]int{victim}, "tombstones to be collected", func(m cluster.Members) bool {
		most = max(most, m.Tombstones)
		left = m.Tombstones
		return left <= most*3/4 // relative to the peak, because on a busy machine some are purged before the first poll
	})
	time.Sleep(time.Duration(random.Int64N(int64(collectionTime))))
	s.Node(victim).Kill()
	return activeFault{
		victims: []int{victim},
		what:    fmt.Sprintf("n%d killed while it collected tombstones, %d of %d were left", victim, left, most),
		heal:    func() { s.Node(victim).Start() },
	}
}

// deleteMany writes and deletes additional keys through the given nodes.
func deleteMany(c *history.Clients, nodes []int) {
	var work sync.WaitGroup
	for worker := range bulkDeleters {
		work.Go(func() {
			for i := worker; i < bulkDeletes; i += bulkDeleters {
				key := fmt.Sprintf("%sdeleted%d", c.Prefix, i)
				node := nodes[i%len(nodes)]
				c.Send(history.Operation{Kind: history.Put, Key: key, Node: node})
				c.Send(history.Operation{Kind: history.Remove, Key: key, Node: node})
			}
		})
	}
	work.Wait()
}
