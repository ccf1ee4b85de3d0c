package replication_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// gracePeriod is the wait beyond a majority that has replied instantly.
	gracePeriod = 100 * time.Millisecond
	hedgeDelay  = 50 * time.Millisecond
	// retransmission is the delay of a call that loses a packet.
	retransmission = 210 * time.Millisecond
)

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

// clientRequest is a request for the key k, which must exist.
type clientRequest func(ctx context.Context, n *node, level replication.Level) (replication.Receipt, error)

var clientRequests = map[string]clientRequest{
	"get": func(ctx context.Context, n *node, level replication.Level) (replication.Receipt, error) {
		_, receipt, err := n.Get(ctx, "k", level)
		return receipt, err
	},
	"list": func(ctx context.Context, n *node, level replication.Level) (replication.Receipt, error) {
		_, receipt, err := n.List(ctx, replication.Span{Limit: 10}, level)
		return receipt, err
	},
	"put": func(ctx context.Context, n *node, level replication.Level) (replication.Receipt, error) {
		return n.Put(ctx, "k", []byte("v"), "", level)
	},
	"swap": func(ctx context.Context, n *node, level replication.Level) (replication.Receipt, error) {
		return n.PutIf(ctx, "k", []byte("v"), "", level, func(replication.Meta) bool { return true })
	},
}

// mustRun sends the request, and fails the test on an error.
func (request clientRequest) mustRun(t *testing.T, n *node, level replication.Level) replication.Receipt {
	t.Helper()
	receipt, err := request(t.Context(), n, level)
	if err != nil {
		t.Fatal(err)
	}
	return receipt
}

// repeatFor repeats the request at the default level, and returns its highest latency.
func (request clientRequest) repeatFor(t *testing.T, n *node, d time.Duration) (longest time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) { // a light load
		began := time.Now()
		request.mustRun(t, n, replication.LevelDefault)
		longest = max(longest, time.Since(began))
	}
	return longest
}

func TestFrozenMemberDelaysARequestByOneGracePeriod(t *testing.T) {
	for name, request := range clientRequests {
		for _, ids := range []string{"abc", "abcde"} {
			for _, frozen := range []string{"b", "c"} { // the first is the nearest peer
				runInCluster(t, fmt.Sprint(name, " ", ids, " ", frozen), ids, setup{}, func(t *testing.T, cl cluster) {
					a := cl["a"]
					a.mustPut(t, "k", "v", replication.LevelAll)
					cl.spoil(frozen, freezes)
					if got := request.repeatFor(t, a, 300*time.Millisecond); got > hedgeDelay+gracePeriod {
						t.Errorf("a request took %v", got)
					}
					if got := request.repeatFor(t, a, 500*time.Millisecond); got > soon {
						t.Errorf("a later request took %v, want no further wait", got)
					}
				})
			}
		}
	}
}

// Taking and releasing a lock, for example, needs several requests in a row.
func TestConsecutiveWritesShareTheWaitForAFrozenMember(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.spoil("c", freezes)
		began := time.Now()
		for range 10 {
			cl["a"].mustPut(t, "k", "v", replication.LevelDefault)
		}
		if took := time.Since(began); took > gracePeriod+2*replication.MinLag {
			t.Errorf("the writes took %v together", took)
		}
	})
}

func TestDefaultLevelSkipsALaggingMemberUntilItRecovers(t *testing.T) {
	for name, request := range clientRequests {
		for cause, fault := range map[string]link{"starved": takes(70 * time.Millisecond), "lossy": losesEvery(3)} {
			runInCluster(t, name+" "+cause, "abc", setup{}, func(t *testing.T, cl cluster) {
				a := cl["a"]
				a.mustPut(t, "k", "v", replication.LevelAll)
				cl.spoil("c", fault)
				request.repeatFor(t, a, 3*time.Second)
				if got := request.repeatFor(t, a, 7*time.Second); got > 0 {
					t.Errorf("a request waited %v for the lagging member", got)
				}
				if pace := a.Pace("c"); !pace.IsLagging || !pace.LagsInLookups {
					t.Errorf("got the pace %+v, want a member that lags in lookups", pace)
				}
				for _, level := range []replication.Level{3, replication.LevelAll} {
					wantReceipt(t, request.mustRun(t, a, level), "3/3")
				}
				a.wantNoneBlamed(t)

				cl.spoil("c", takes(soon))
				request.repeatFor(t, a, 3*time.Second+retransmission)
				wantReceipt(t, request.mustRun(t, a, replication.LevelDefault), "3/3")
			})
		}
	}
}

func TestWritesReachAMemberThatWarmsUpWithoutWaitingForIt(t *testing.T) {
	const delay = 15 * time.Millisecond // too short to count as lagging
	for _, name := range []string{"put", "swap"} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			write := clientRequests[name]
			setWarmingUp := func(ids string, is bool) {
				a.members.changeMember(ids, func(m *replication.Member) { m.WarmingUp = is })
			}
			a.mustPut(t, "k", "old", replication.LevelAll)
			cl.spoil("c", takes(delay))
			setWarmingUp("c", true)
			if got := write.repeatFor(t, a, time.Second); got > 0 {
				t.Errorf("a write waited %v for the member", got)
			}
			cl.wantHeld(t, "k", a.holds("k"), "c")
			wantReceipt(t, write.mustRun(t, a, replication.LevelAll), "3/3")
			wantReceipt(t, clientRequests["get"].mustRun(t, a, replication.LevelDefault), "3/3")

			setWarmingUp("bc", true)
			if got := write.repeatFor(t, a, time.Second); got > 2*delay {
				t.Errorf("a write that needs such a member for its majority took %v", got)
			}

			setWarmingUp("bc", false)
			wantReceipt(t, write.mustRun(t, a, replication.LevelDefault), "3/3")
		})
	}
}

func TestLaggingMemberServesTheMajorityWhenAnotherFails(t *testing.T) {
	for name, request := range clientRequests {
		for cause, fault := range map[string]link{"crash": refuses, "freeze": freezes} {
			runInCluster(t, name+" "+cause, "abc", setup{}, func(t *testing.T, cl cluster) {
				a := cl["a"]
				cl.spoil("c", takes(70*time.Millisecond))
				clientRequests["put"].repeatFor(t, a, 2*time.Second)
				cl.spoil("c", takes(700*time.Millisecond)) // long enough for a backlog
				clientRequests["put"].repeatFor(t, a, 650*time.Millisecond)
				cl.spoil("b", fault)
				for range 3 {
					if receipt := request.mustRun(t, a, replication.LevelDefault); receipt.Acks != 2 {
						t.Errorf("got %d acknowledgements, want 2", receipt.Acks)
					}
				}
			})
		}
	}
}

func TestWritesSkipASlowDiskUnlessItBlocksPurging(t *testing.T) {
	for _, name := range []string{"put", "swap"} {
		runInCluster(t, name, "abc", withSlowDisks("c", 40*time.Millisecond), func(t *testing.T, cl cluster) {
			a := cl["a"]
			write := clientRequests[name]
			for range 10 {
				write.repeatFor(t, a, soon)
				for range 120 { // punctual reads must not hide the disk
					clientRequests["list"].mustRun(t, a, replication.LevelDefault)
				}
			}
			wantReceipt(t, write.mustRun(t, a, replication.LevelDefault), "2/3")
			if pace := a.Pace("c"); !pace.IsLagging || pace.LagsInLookups {
				t.Errorf("got the pace %+v, want a member that lags only in writes", pace)
			}
			a.SetAwaited([]string{"c"})
			wantReceipt(t, write.mustRun(t, a, replication.LevelDefault), "3/3")
			wantReceipt(t, clientRequests["get"].mustRun(t, a, replication.LevelDefault), "2/3")
		})
	}
}

func TestSkippedWriteThatTimesOutDoesNotMarkARespondingMemberDown(t *testing.T) {
	inCluster(t, "abc", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		cl.spoil("c", freezes)
		a.mustPut(t, "k", "v", replication.LevelDefault)
		cl.spoil("c", takes(soon))
		clientRequests["list"].repeatFor(t, a, replication.DefaultStragglerTimeout+time.Second)
		a.wantNoneBlamed(t)
	})
}

func TestReadWaitsOneGracePeriodForTheRepairOfAThirdCopy(t *testing.T) {
	inCluster(t, "abc", withSlowDisks("c", 800*time.Millisecond), func(t *testing.T, cl cluster) {
		cl.put(t, "ab", record("foo", "new", at(-1)))
		began := time.Now()
		wantReceipt(t, wantRead(t, cl["a"], replication.LevelDefault, "new"), "2/3 missing node-c")
		wantTook(t, began, gracePeriod)
	})
}

func TestClientReadsItsWriteOnANodeWithASlowDisk(t *testing.T) {
	for name, latency := range map[string]time.Duration{"put": 300 * time.Millisecond, "swap": 40 * time.Millisecond} {
		runInCluster(t, name, "abc", withSlowDisks("a", latency), func(t *testing.T, cl cluster) {
			a := cl["a"]
			for i := range 20 {
				written := clientRequests[name].mustRun(t, a, replication.LevelDefault)
				if read := clientRequests["get"].mustRun(t, a, replication.LevelOne); read.Version != written.Version {
					t.Fatalf("write %d has version %v, but the local read returned %v", i, written.Version, read.Version)
				}
			}
			if !a.Pace("a").IsLagging {
				t.Error("the node does not report that its own disk is lagging")
			}
		})
	}
}

func TestFiveMembersDoNotWaitForTheCoordinatorsDisk(t *testing.T) {
	inCluster(t, "abcde", withSlowDisks("a", 300*time.Millisecond), func(t *testing.T, cl cluster) {
		if got := clientRequests["put"].repeatFor(t, cl["a"], soon); got > 10*time.Millisecond {
			t.Errorf("the write took %v", got)
		}
	})
}

// A further round would find the rival's record, and could not tell whether the update took effect.
func TestUpdateWaitsForTheMemberThatDecidesItsOutcome(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.peers.write = func(id string, records []replication.Record) []replication.Outcome {
			if id == "b" {
				cl.promise(t, "b")
			} else {
				time.AfterFunc(hedgeDelay, func() { cl.put(t, "ab", record("k", "rival", at(61))) })
				time.Sleep(4 * gracePeriod) // the latency of the disk
			}
			return cl[id].Replica.Write(records)
		}
		wantReceipt(t, clientRequests["swap"].mustRun(t, a, replication.LevelDefault), "2/3 missing node-b")
	})
}

// queueingStore makes each write wait for one to four syncs, as on a busy disk.
type queueingStore struct {
	replication.Store
	random *rand.Rand
}

func (s queueingStore) Apply(records []replication.Record) []replication.Outcome {
	time.Sleep(time.Duration(1+s.random.IntN(4)) * 100 * time.Millisecond) // the latency of the disk
	return s.Store.Apply(records)
}

func TestHealthyClusterStoresThreeCopies(t *testing.T) {
	slowDisks := setup{store: func(id string, s replication.Store, _ *version.Clock) replication.Store {
		return queueingStore{s, rand.New(rand.NewPCG(1, uint64(id[0])))}
	}}
	for name, row := range map[string]struct {
		with setup
		b, c link
	}{
		"a distant member":   {b: takes(soon), c: takes(150 * time.Millisecond)},
		"two distant peers":  {b: takes(retransmission), c: takes(retransmission)},
		"equally slow disks": {with: slowDisks},
	} {
		runInCluster(t, name, "abc", row.with, func(t *testing.T, cl cluster) {
			a := cl["a"]
			cl.spoil("b", row.b)
			cl.spoil("c", row.c)
			inBackground(t, a.Monitor.Run)
			time.Sleep(5 * time.Second) // until the distances are known
			for range 200 {
				wantReceipt(t, a.mustPut(t, "k", "v", replication.LevelDefault), "3/3")
			}
		})
	}
}

func TestPlainWritesDoNotPileUpForALaggingMember(t *testing.T) {
	inCluster(t, "abc", withSlowDisks("c", 200*time.Millisecond), func(t *testing.T, cl cluster) {
		a := cl["a"]
		var queued atomic.Int64
		a.peers.write = func(id string, records []replication.Record) []replication.Outcome {
			queued.Add(1)
			defer queued.Add(-1)
			return cl[id].Replica.Write(records)
		}
		for range 20 {
			clientRequests["put"].repeatFor(t, a, time.Second)
			if got := queued.Load(); got > 30 {
				t.Fatalf("%d writes wait for the slow disk", got)
			}
		}
	})
}
