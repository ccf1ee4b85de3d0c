package faults

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/test/cluster"
)

// phaseFaults end processes in the middle of what nodes seldom do. When that is, the nodes
// themselves tell.
var phaseFaults = []fault{
	{
		name: "kill -9 during a promotion", args: soonForgotten, hold: between(200*time.Millisecond, 800*time.Millisecond),
		inject: killPromoting,
	},
	{
		name: "kill -9 while tombstones are collected", args: soonForgotten, hold: between(200*time.Millisecond, 800*time.Millisecond),
		inject: killCollecting,
	},
}

const (
	// promotionTime is longer than it takes from when a learner has everything until all know
	// that it was promoted, and collectionTime longer than from when tombstones go until their
	// files are gone.
	promotionTime  = 1200 * time.Millisecond
	collectionTime = 100 * time.Millisecond
	// graves is how many keys are deleted so that their tombstones go together, gravediggers how
	// many do it side by side.
	graves       = 300
	gravediggers = 10
)

// killPromoting has a node lose its disk and come back under its name, and kills it, or the
// member that promotes it, which is the one with the lowest id, or both: within the time that a
// promotion takes from when the learner could be promoted, or from when the first node tells that
// it was.
func killPromoting(s *subject, random *rand.Rand) injury {
	learner := random.IntN(len(s.nodes))
	n := s.Node(learner)
	others := s.allBut(learner)
	before, err := n.Members()
	if err != nil {
		s.t.Fatal(err)
	}
	replaced := s.memberID(before, learner)
	tender := slices.MinFunc(others, func(a, b int) int { return cmp.Compare(s.memberID(before, a), s.memberID(before, b)) })
	n.Kill()
	n.Wipe()
	n.Start("--join", s.Node(others[0]).Addr())

	early := random.IntN(2) == 0
	done := false
	s.awaitAny(others, "a learner to be promoted", func(m cluster.Members) bool {
		done = !slices.ContainsFunc(m.Members, func(m cluster.Member) bool { return m.ID == replaced })
		return done || early && isPromotable(m, replaced)
	})
	time.Sleep(time.Duration(random.Int64N(int64(promotionTime))) * time.Duration(random.IntN(2))) // or at once
	victims := [][]int{{learner}, {tender}, {learner, tender}}[random.IntN(3)]
	for _, v := range victims {
		s.Node(v).Kill()
	}
	// Until it is promoted no other node may be away, or there is no majority.
	hit := s.allBut()
	if !slices.Contains(victims, tender) {
		hit = victims
	}
	return injury{
		victims: hit, diskLost: true, what: fmt.Sprintf("the disk of n%d wiped, %v killed, it counted when that was decided: %t", learner, victims, done),
		heal: func() {
			for _, v := range victims {
				s.Node(v).Start("--join", s.Node((v+1)%len(s.nodes)).Addr())
			}
		},
	}
}

// isPromotable reports whether there is a learner with all that it should have, and the member that
// it replaces is known to be gone.
func isPromotable(m cluster.Members, replaced string) bool {
	is := func(fits func(cluster.Member) bool) bool { return slices.ContainsFunc(m.Members, fits) }
	return is(func(m cluster.Member) bool { return m.Learner && m.Synced }) &&
		is(func(m cluster.Member) bool { return m.ID == replaced && m.State == "failed" })
}

// memberID returns the id of a node that is a member.
func (s *subject) memberID(m cluster.Members, node int) string {
	member, found := m.Find(s.Node(node))
	if !found {
		s.t.Fatalf("n%d is not among the members: %v", node, m)
	}
	return member.ID
}

// awaitAny asks some nodes for the members again and again, until the answer of one of them holds.
func (s *subject) awaitAny(nodes []int, what string, holds func(cluster.Members) bool) {
	for deadline := time.Now().Add(settleLimit); ; time.Sleep(time.Millisecond) {
		var said cluster.Members
		for _, i := range nodes {
			m, err := s.Node(i).Members()
			if err == nil && holds(m) {
				return
			}
			said = m
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("waited %v for %s: %v", settleLimit, what, said)
		}
	}
}

// killCollecting has many tombstones collected at once, and kills a node meanwhile.
func killCollecting(s *subject, random *rand.Rand) injury {
	victim := random.IntN(len(s.nodes))
	deleteMany(s.load, s.allBut(victim))
	most := 0
	left := 0
	s.awaitAny([]int{victim}, "tombstones to be collected", func(m cluster.Members) bool {
		most = max(most, m.Tombstones)
		left = m.Tombstones
		return left <= most*3/4 // of all graves, or of what a busy machine has left of them
	})
	time.Sleep(time.Duration(random.Int64N(int64(collectionTime))))
	s.Node(victim).Kill()
	return injury{
		victims: []int{victim}, what: fmt.Sprintf("n%d killed while it collected tombstones, %d of %d were left", victim, left, most),
		heal: func() { s.Node(victim).Start() },
	}
}

// deleteMany puts and deletes keys of their own through nodes.
func deleteMany(c *history.Clients, nodes []int) {
	var work sync.WaitGroup
	for digger := range gravediggers {
		work.Go(func() {
			for i := digger; i < graves; i += gravediggers {
				key := fmt.Sprintf("%sgrave%d", c.Prefix, i)
				node := nodes[i%len(nodes)]
				c.Send(history.Operation{Kind: history.Put, Key: key, Node: node})
				c.Send(history.Operation{Kind: history.Remove, Key: key, Node: node})
			}
		})
	}
	work.Wait()
}
