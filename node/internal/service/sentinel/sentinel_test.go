package sentinel

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"pgregory.net/rapid"

	_ "github.com/protocol7/snakes/test/support/seed"
)

// cluster simulates nodes in a synctest bubble. Node i has the id and address "i". The failure detector
// is as slow as possible: a member stays live until the test says otherwise.
type cluster struct {
	t       rapid.TB
	running sync.WaitGroup

	mu       sync.Mutex // guards the fields below and those of the nodes
	nodes    []*node
	isCut    map[[2]int]bool // silent links, by sender and receiver
	messages int
}

type node struct {
	elector          *Elector
	stop             context.CancelFunc // ends Run
	health           Health
	isDead, isFrozen bool
	distance         time.Duration
	isSettled        bool
	isLagging        bool
	releases         int   // calls of ReleaseClients
	suspects         []int // members that this node considers not live
}

// simulate runs a test with the given number of nodes. They become ready in the order of their indexes.
func simulate(t *testing.T, size int, test func(c *cluster)) {
	synctest.Test(t, func(t *testing.T) { run(t, size, test) })
}

func run(t rapid.TB, size int, test func(c *cluster)) {
	c := &cluster{t: t, isCut: make(map[[2]int]bool)}
	for range size {
		c.nodes = append(c.nodes, &node{isDead: true})
	}
	defer func() {
		for _, n := range c.nodes {
			n.stop()
		}
		c.running.Wait()
		time.Sleep(2 * surveyTimeout) // for requests that finish in the background
	}()
	for i := range size {
		c.start(i)
	}
	test(c)
}

// change modifies the cluster and gives the nodes time to observe the change.
func (c *cluster) change(f func()) {
	c.mu.Lock()
	f()
	c.mu.Unlock()
	time.Sleep(2 * observeInterval)
}

func (c *cluster) start(i int) {
	elector := New(Config{
		Self: strconv.Itoa(i), Log: hclog.NewNullLogger(),
		Members: func() []Member { return c.members(i) },
		Health: func() Health {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.nodes[i].health
		},
		Distance: func() (time.Duration, bool) {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.nodes[i].distance, c.nodes[i].isSettled
		},
		CheckLagging: func(_ context.Context, id string) (isLagging bool) {
			other, _ := strconv.Atoi(id)
			c.change(func() { isLagging = c.nodes[other].isLagging })
			return isLagging
		},
		ReleaseClients: func(context.Context) { c.change(func() { c.nodes[i].releases++ }) },
		Send: func(ctx context.Context, id string, message []byte) ([]byte, error) {
			to, _ := strconv.Atoi(id)
			return c.send(ctx, i, to, message)
		},
	})
	c.change(func() { *c.nodes[i] = node{elector: elector, health: Ready}; c.resume(c.nodes[i]) })
}

func (c *cluster) resume(n *node) {
	ctx, stop := context.WithCancel(context.Background())
	n.stop, n.isFrozen = stop, false
	elector := n.elector
	c.running.Go(func() { elector.Run(ctx) })
}

func (c *cluster) kill(i int)   { c.change(func() { c.nodes[i].stop(); c.nodes[i].isDead = true }) }
func (c *cluster) freeze(i int) { c.change(func() { c.nodes[i].stop(); c.nodes[i].isFrozen = true }) }
func (c *cluster) thaw(i int)   { c.change(func() { c.resume(c.nodes[i]) }) }
func (c *cluster) heal()        { c.change(func() { clear(c.isCut) }) }

func (c *cluster) setHealth(i int, h Health) { c.change(func() { c.nodes[i].health = h }) }

func (c *cluster) cut(i int, others ...int) {
	c.change(func() {
		for _, j := range others {
			c.isCut[[2]int{i, j}], c.isCut[[2]int{j, i}] = true, true
		}
	})
}

func (c *cluster) members(viewer int) (members []Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.nodes {
		id := strconv.Itoa(i)
		members = append(members, Member{ID: id, Address: id, Live: !slices.Contains(c.nodes[viewer].suspects, i)})
	}
	return members
}

func (c *cluster) send(ctx context.Context, from, to int, message []byte) ([]byte, error) {
	time.Sleep(time.Millisecond)
	c.mu.Lock()
	receiver, isCut := *c.nodes[to], c.isCut[[2]int{from, to}]
	c.messages++
	c.mu.Unlock()
	switch {
	case isCut, receiver.isFrozen:
		<-ctx.Done()
		return nil, ctx.Err()
	case receiver.isDead:
		return nil, errors.New("connection refused")
	}
	return receiver.elector.HandleMessage(ctx, message)
}

// wantMaster fails unless each of the nodes names master.
func (c *cluster) wantMaster(master int, nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		if got, err := c.nodes[i].elector.Master(); err != nil || got.Address != strconv.Itoa(master) {
			c.t.Fatalf("node %d names %q, %v; want %d", i, got.Address, err, master)
		}
	}
}

func (c *cluster) wantError(want error, i int) {
	c.t.Helper()
	if got, err := c.nodes[i].elector.Master(); !errors.Is(err, want) {
		c.t.Fatalf("node %d names %q, %v; want %v", i, got.Address, err, want)
	}
}

func TestMostSeniorMemberIsMaster(t *testing.T) {
	simulate(t, 3, func(c *cluster) {
		c.kill(0)
		c.start(0)
		if c.messages != 0 {
			c.t.Errorf("%d messages before any client asked, want none", c.messages)
		}
		c.wantMaster(1, 2, 0, 1)
	})
}

func TestMasterIsProbedBeforeItIsNamed(t *testing.T) {
	for name, test := range map[string]struct {
		fail  func(*cluster, int)
		limit time.Duration
	}{
		"killed": {(*cluster).kill, 20 * time.Millisecond},
		"frozen": {(*cluster).freeze, 2*probeTimeout + 20*time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, func(c *cluster) {
				c.wantMaster(0, 0, 1, 2)
				test.fail(c, 0)
				started := time.Now()
				c.wantMaster(1, 2)
				if took := time.Since(started); took > test.limit {
					c.t.Errorf("the failover took %v, want at most %v", took, test.limit)
				}
				c.wantMaster(1, 1)
			})
		})
	}
}

// No client asks while node 0 is away, so it must notice each interruption itself.
func TestInterruptionEndsSeniority(t *testing.T) {
	for name, interrupt := range map[string]func(*cluster){
		"restart": func(c *cluster) { c.kill(0); c.start(0) },
		"freeze":  func(c *cluster) { c.freeze(0); time.Sleep(maxPause); c.thaw(0) },
		"unready": func(c *cluster) { c.setHealth(0, Degraded); c.setHealth(0, Ready) },
		"partition": func(c *cluster) {
			c.change(func() { c.nodes[0].suspects = []int{1, 2} })
			c.change(func() { c.nodes[0].suspects = nil })
		},
		"short drain": func(c *cluster) {
			c.nodes[0].elector.StepDown(func(bool) {
				c.mu.Lock()
				defer c.mu.Unlock()
				c.nodes[0].health = Degraded
			})
			c.setHealth(0, Ready)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, func(c *cluster) {
				c.wantMaster(0, 0, 1, 2)
				interrupt(c)
				c.wantMaster(1, 0, 1, 2)
				c.kill(1)
				c.wantMaster(2, 0, 2)
			})
		})
	}
}

func TestReplacedMasterLosesSeniorityAfterUnnoticedOutage(t *testing.T) {
	simulate(t, 3, func(c *cluster) {
		c.wantMaster(0, 0, 1, 2)
		c.cut(0, 1, 2)
		c.wantMaster(1, 2)
		c.heal()
		c.wantMaster(1, 0, 1, 2)
		c.kill(1)
		c.wantMaster(2, 0, 2)
	})
}

func TestOneBrokenLinkCausesNoFailover(t *testing.T) {
	simulate(t, 3, func(c *cluster) {
		c.wantMaster(0, 0, 1, 2)
		c.cut(0, 1)
		c.wantMaster(0, 1, 2, 0)
		c.change(func() { c.nodes[1].suspects = []int{0} })
		c.wantMaster(0, 1, 2, 0)
	})
}

func TestMinorityNamesNoMasterAndDeposesNone(t *testing.T) {
	simulate(t, 3, func(c *cluster) {
		c.wantMaster(0, 0, 1, 2)
		c.cut(2, 0, 1)
		c.wantError(ErrNoMajority, 2)
		c.heal()
		c.wantMaster(0, 2, 1, 0)
		c.cut(0, 1, 2)
		time.Sleep(surveyInterval)
		c.wantError(ErrNoMajority, 0)
	})
}

func TestDegradedMemberIsNamedOnlyIfNoneIsReady(t *testing.T) {
	simulate(t, 3, func(c *cluster) {
		c.setHealth(0, Unavailable)
		c.setHealth(1, Degraded)
		c.setHealth(2, Degraded)
		c.wantMaster(1, 0, 1, 2)
		c.setHealth(2, Ready)
		c.wantMaster(2, 0, 1, 2)
		c.setHealth(1, Unavailable)
		c.setHealth(2, Unavailable)
		c.wantError(ErrNoMaster, 0)
	})
}

func TestNoSuccessorIsNamedDuringStepDown(t *testing.T) {
	simulate(t, 3, func(c *cluster) {
		c.wantMaster(0, 0, 1, 2)
		started := time.Now()
		const commandTime = 300 * time.Millisecond
		go c.nodes[0].elector.StepDown(func(isMaster bool) {
			c.mu.Lock()
			c.nodes[0].health = Degraded
			c.mu.Unlock()
			if isMaster {
				time.Sleep(commandTime)
			}
		})
		synctest.Wait()
		c.wantMaster(1, 2)
		if took := time.Since(started); took < commandTime {
			c.t.Errorf("a successor was named after %v, while commands ran for %v", took, commandTime)
		}
	})
}

func TestConcurrentCallsShareALookup(t *testing.T) {
	simulate(t, 3, func(c *cluster) {
		c.wantMaster(0, 1)
		time.Sleep(10 * time.Millisecond)
		c.change(func() { c.messages = 0 })
		var clients sync.WaitGroup
		for range 100 {
			clients.Go(func() { _, _ = c.nodes[1].elector.Master() })
		}
		clients.Wait()
		c.change(func() {
			if c.messages > 2 {
				c.t.Errorf("100 concurrent calls sent %d messages, want at most 2", c.messages)
			}
		})
	})
}

// After any sequence of faults, nodes that are asked concurrently name the same ready member, and keep
// naming it while it stays ready.
func TestNodesAgreeAfterAnyFaults(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			size := rapid.IntRange(3, 5).Draw(t, "size")
			run(t, size, func(c *cluster) {
				all := []int{0, 1, 2, 3, 4}[:size]
				master := c.agreedMaster(all)
				for range rapid.IntRange(1, 4).Draw(t, "faults") {
					victim := rapid.IntRange(0, size-1).Draw(t, "victim")
					others := slices.Delete(slices.Clone(all), victim, victim+1)
					fault := rapid.SampledFrom([][2]func(){
						{func() { c.kill(victim) }, func() { c.start(victim) }},
						{func() { c.freeze(victim) }, func() { c.thaw(victim) }},
						{func() { c.cut(victim, others...) }, c.heal},
						{func() { c.setHealth(victim, Degraded) }, func() { c.setHealth(victim, Ready) }},
					}).Draw(t, "fault")
					fault[0]()
					next := c.agreedMaster(others)
					if next == victim || next != master && master != victim {
						t.Fatalf("the master changed from %d to %d when node %d failed", master, next, victim)
					}
					fault[1]()
					time.Sleep(surveyInterval)
					master = next
					c.wantMaster(master, all...)
				}
			})
		})
	})
}

// agreedMaster asks the nodes concurrently, and returns the master that all of them name.
func (c *cluster) agreedMaster(nodes []int) int {
	c.t.Helper()
	named := make([]string, len(nodes))
	var clients sync.WaitGroup
	for n, i := range nodes {
		clients.Go(func() {
			master, _ := c.nodes[i].elector.Master() // after an error the address is empty
			named[n] = master.Address
		})
	}
	clients.Wait()
	master, err := strconv.Atoi(named[0])
	if err != nil || slices.Min(named) != slices.Max(named) {
		c.t.Fatalf("nodes %v name %q", nodes, named)
	}
	return master
}

func FuzzHandleMessage(f *testing.F) {
	f.Add([]byte(`{"choice":{"epoch":3,"id":"b","term":5,"replaced":7},"probe":true}`))
	f.Add([]byte(`{"choice":[]}`))
	f.Fuzz(func(t *testing.T, message []byte) {
		e := New(Config{
			Self: "a", Health: func() Health { return Ready }, Log: hclog.NewNullLogger(),
			Members:  func() []Member { return []Member{{ID: "a", Address: "a", Live: true}} },
			Distance: func() (time.Duration, bool) { return 0, false },
		})
		if _, err := e.HandleMessage(t.Context(), message); err != nil && !errors.Is(err, ErrBadMessage) {
			t.Errorf("got %v, want ErrBadMessage", err)
		}
	})
}
