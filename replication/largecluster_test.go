package replication_test

import (
	"testing"
	"testing/synctest"
	"time"
)

// fifty holds the ids of fifty nodes.
const fifty = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwx"

// exchanges returns the number of exchanges that n has started.
func (n *node) exchanges() (count int) {
	for id := range n.peers.cluster {
		count += n.count("exchange " + id)
	}
	return count
}

// settledFifty returns fifty nodes that have kept each other up to date for a while.
func settledFifty(t *testing.T) cluster {
	cl := newCluster(t, fifty, setup{})
	cl.run(t)
	time.Sleep(10 * time.Second)
	return cl
}

func TestLargeClusterRepairsAMissedWriteQuickly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := settledFifty(t)
		cl["A"].peers.set("M", refuses)
		cl["A"].put(t, 1, "k", "v")
		cl["A"].peers.set("M", nil)
		for range 20 {
			time.Sleep(100 * time.Millisecond)
			if _, err := cl["M"].store.Get("k000"); err == nil {
				return
			}
		}
		t.Error("it is missing after 2 s")
	})
}

// A write that only one node has spreads to two peers, which pass it on.
func TestLargeClusterSpreadsAWriteFromOneNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := settledFifty(t)
		cl.put(t, "A", record("foo", "bar", at(-9)))
		time.Sleep(6 * time.Second)
		cl.wantEqual(t, fifty)
	})
}

// A leaving node contacts all peers without waiting for their regular exchanges.
func TestAwaitHandoffContactsAllPeersOfALargeCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := settledFifty(t)
		cl["A"].put(t, 1, "k", "v")
		began := time.Now()
		if err := cl["A"].watching.Load().AwaitHandoff(t.Context()); err != nil || time.Since(began) > 2*time.Second {
			t.Errorf("got %v after %v, want nil within 2 s", err, time.Since(began))
		}
	})
}

// All nodes contact a new member at the same moment, and without randomness would all contact it
// again at the same later moment.
func TestLargeClusterDetectsAFailureAfterSimultaneousExchanges(t *testing.T) {
	inCluster(t, fifty, setup{}, func(t *testing.T, cl cluster) {
		cl.run(t)
		time.Sleep(10 * time.Second)
		for _, n := range cl {
			n.watching.Load().ExchangeSoon("M")
		}
		time.Sleep(1500 * time.Millisecond)
		cl.spoil("M", refuses)
		for id := range cl {
			cl["M"].peers.set(id, refuses)
		}
		time.Sleep(8 * time.Second) // one of them asks it in each second, on average
		noticed := 0
		for id, n := range cl {
			if m, _ := n.members.View().Member("M"); id != "M" && !m.Live {
				noticed++
			}
		}
		if noticed == 0 {
			t.Error("nobody has noticed after 8 s that a node is gone")
		}
	})
}
