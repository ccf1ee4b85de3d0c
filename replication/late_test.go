package replication_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// retransmission is the delay of a call that loses a packet.
const retransmission = 210 * time.Millisecond

// losesEvery delays every nth call by a retransmission.
func losesEvery(n int64) link {
	var calls atomic.Int64
	return func(ctx context.Context) error {
		if calls.Add(1)%n == 0 {
			return takes(retransmission)(ctx)
		}
		return takes(soon)(ctx)
	}
}

// countDelayed makes count requests, and returns how many of them waited for a retransmission.
func countDelayed(count int, request func(i int)) (delayed int) {
	for i := range count {
		began := time.Now()
		request(i)
		if time.Since(began) >= retransmission {
			delayed++
		}
	}
	return delayed
}

func TestDefaultLevelSkipsAMemberThatIsOftenLate(t *testing.T) {
	for name, request := range map[string]func(t *testing.T, a *node, level replication.Level){
		"write": func(t *testing.T, a *node, level replication.Level) { a.mustPut(t, "foo", "v", level) },
		"read":  func(t *testing.T, a *node, level replication.Level) { wantRead(t, a, level, "v") },
	} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			cl.measureClocks(t)
			a.mustPut(t, "foo", "v", replication.LevelAll)
			a.peers.set("c", losesEvery(5))
			if got := countDelayed(200, func(int) { request(t, a, replication.LevelDefault) }); got > 2 {
				t.Errorf("%d requests at the default level were delayed, want at most 2", got)
			}
			if got := a.OftenLate(); !slices.Equal(got, []string{"c"}) {
				t.Errorf("got the late members %v, want c", got)
			}
			if got := countDelayed(20, func(int) { request(t, a, 3) }); got < 3 {
				t.Errorf("only %d requests at level 3 waited for the late member", got)
			}
			a.peers.set("c", takes(soon))
			time.Sleep(time.Minute)
			wantReceipt(t, a.mustPut(t, "foo", "v", replication.LevelDefault), "3/3")
		})
	}
}

func TestDefaultLevelWaitsForThreeUnlessOneMemberStandsOut(t *testing.T) {
	for name, spoil := range map[string]func(a *node){
		"a member becomes slow for good": func(a *node) { a.peers.set("c", takes(retransmission)) },
		"a member is rarely late":        func(a *node) { a.peers.set("c", losesEvery(100)) },
		"all peers are late": func(a *node) {
			a.peers.set("b", losesEvery(5))
			a.peers.set("c", losesEvery(5))
		},
	} {
		runInCluster(t, name, "abc", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			a.mustPut(t, "foo", "v", replication.LevelAll)
			spoil(a)
			for i := range 500 {
				if receipt := a.mustPut(t, fmt.Sprint(i), "v", replication.LevelDefault); receipt.Acks != 3 {
					t.Fatalf("write %d has %d acknowledgements", i, receipt.Acks)
				}
			}
		})
	}
}

func TestMajorityDistanceIgnoresLoad(t *testing.T) {
	const far = 30 * time.Millisecond
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.spoil("ab", takes(soon))
		cl.spoil("c", takes(far))
		cl["c"].peers.set("ab", takes(far))
		cl.run(t)
		time.Sleep(10 * time.Second)
		if _, isSettled := cl["c"].Monitor.MajorityDistance(); isSettled {
			t.Error("the distance is settled after ten seconds")
		}
		cl["a"].peers.set("bc", takes(10*far))
		time.Sleep(5 * time.Minute)
		for id, want := range map[string]time.Duration{"a": soon, "b": soon, "c": far} {
			if got, isSettled := cl[id].Monitor.MajorityDistance(); got != want || !isSettled {
				t.Errorf("%s: got %v and %v, want %v and true", id, got, isSettled, want)
			}
		}
	})
}
