package node

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/node/internal/cluster/shutdown"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/health/events"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// ended returns the nodes that have exited, and checks that they did so without an error.
func ended(t *testing.T, nodes ...*running) (of []*running) {
	t.Helper()
	for _, n := range nodes {
		select {
		case err := <-n.Done:
			n.Done <- err // stop receives it too
			if err != nil {
				t.Fatalf("%s: %v", n.Name(), err)
			}
			of = append(of, n)
		default:
		}
	}
	return of
}

func TestConcurrentLeavesKeepTheLastMemberServing(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	if got := a.Ask(t, "PUT", "/foo?w=all", "bar"); got != "201" {
		t.Fatal(got)
	}
	if err := errors.Join(a.Leave(), b.Leave()); err != nil {
		t.Fatal(err)
	}
	await(t, "node that has left", func() bool { return len(ended(t, a, b)) > 0 })
	stays := a
	if ended(t, a, b)[0] == a {
		stays = b
	}
	nodetest.AwaitStates(t, "1: alive", stays)
	await(t, "end of leaving", func() bool { return !stays.isLeaving.Load() })
	if got := stays.Ask(t, "PUT", "/foo", "baz"); got != "201" {
		t.Errorf("write: got %q, want 201", got)
	}
	if got := stays.Ask(t, "GET", "/-/ready", ""); !strings.HasPrefix(got, "200") {
		t.Errorf("ready: got %q, want 200", got)
	}

	// The failed attempt leaves no state behind, so the node can leave once there are other
	// members.
	c := run(t, Config{Name: "c", Join: []string{stays.Address()}})
	nodetest.AwaitStates(t, "2: alive alive", stays, c)
	if got := stays.Ask(t, "PUT", "/foo?w=all", "qux"); got != "201" {
		t.Errorf("write at both: got %q, want 201", got)
	}
	if gone := ended(t, stays, c); len(gone) > 0 {
		t.Fatalf("%s ended, by the leave that was given up", gone[0].Name())
	}
	if err := stays.Leave(); err != nil {
		t.Fatal(err)
	}
	await(t, "node that has left", func() bool { return len(ended(t, stays)) == 1 })
	nodetest.AwaitStates(t, "1: alive", c)
	if got := c.Ask(t, "GET", "/foo", ""); got != "200 qux" {
		t.Errorf("read: got %q, want what was there", got)
	}
}

// A node that leaves must not take the cluster's writes with it.
func TestLeaveIsRejectedIfTooFewMembersStay(t *testing.T) {
	t.Parallel()
	a, b, c := runThree(t, Config{})
	c.End()
	nodetest.AwaitStates(t, "3: alive alive stopped", a, b)
	if err := b.Leave(); !errors.Is(err, membership.ErrTooFewStay) {
		t.Errorf("leave while another is down: got %v, want ErrTooFewStay", err)
	}

	b.leaver.Start() // as if the request had arrived just before the other node stopped
	await(t, "end of leaving", func() bool { return !b.isLeaving.Load() })
	nodetest.AwaitStates(t, "3: alive alive stopped", a, b)
	if got := b.Ask(t, "PUT", "/foo", "bar"); got != "201" {
		t.Errorf("write after the leave was given up: got %q, want 201", got)
	}
	if got := b.Ask(t, "GET", "/-/members", ""); !strings.Contains(got, `"stays":"Too few of the remaining members are alive`) {
		t.Errorf("members: got %s, want why it stays", got)
	}

	if err := a.membership.Forget(t.Context(), "c", false); err != nil {
		t.Fatal(err)
	}
	if err := b.Leave(); err != nil {
		t.Errorf("once that one is forgotten: got %v", err)
	}
	await(t, "node that has left", func() bool { return len(ended(t, b)) == 1 })
	nodetest.AwaitStates(t, "1: alive", a)
}

// runMute runs a node that stops responding to peers once it knows that the node in mute was
// removed.
func runMute(t *testing.T, cfg Config, mute *atomic.Pointer[running]) *running {
	t.Helper()
	cfg.Data = t.TempDir()
	n, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	answers := n.http.server.Handler
	n.http.server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		to := mute.Load()
		if to == nil || !strings.HasPrefix(r.URL.Path, wire.PeerPath) {
			answers.ServeHTTP(w, r)
			return
		}
		answer := httptest.NewRecorder()
		answers.ServeHTTP(answer, r)
		if !knows(n, to) {
			panic(http.ErrAbortHandler)
		}
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		_, _ = answer.Body.WriteTo(w) // the requester may be gone
	})
	return started(t, n)
}

// knows reports whether n lists other as a member or learner.
func knows(n *Node, other *running) bool {
	m, _ := n.membership.Snapshot().Member(other.id)
	return m.Enrolled
}

// The other nodes reject a removed node, so it would never learn that they have its writes.
func TestLeaveSkipsTheHandoffIfTheNodeWasRemoved(t *testing.T) {
	t.Parallel()
	var mute atomic.Pointer[running]
	a := run(t, Config{Name: "a"})
	b := runMute(t, Config{Name: "b", Join: []string{a.Address()}}, &mute)
	nodetest.AwaitStates(t, "2: alive alive", a, b)
	mute.Store(a)
	a.isLeaving.Store(true)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	left := make(chan error, 1)
	go func() { left <- a.membership.Leave(ctx) }()
	await(t, "removal known to b", func() bool { return !knows(b.Node, a) })
	written := a.replication.Replica.Write([]replication.Record{{Key: "foo", Version: numbered(1)}})
	cancel()
	if err := <-left; err != nil { // nil means that gossip has already brought the removal to a, which then exits
		if written[0].Err != nil {
			t.Fatal(written[0].Err)
		}
		mute.Store(nil)
		a.leaver.Start()
	}
	await(t, "a says that others may lack something", func() bool {
		told, _ := a.events.After(0)
		return slices.ContainsFunc(told, func(e events.Event) bool {
			return strings.HasPrefix(e.Message, "this node was forgotten before it could leave")
		})
	})
}

func TestSurplusMemberLeavesWhenItStopsAndRejoinsDespiteNoRejoin(t *testing.T) {
	t.Parallel()
	nodes := runCluster(t, Config{ClusterSize: 3, DrainTimeout: time.Minute}, "a", "b", "c", "d")
	surplus := nodes[3]
	surplus.Stop(t)()
	if self, _ := surplus.membership.Snapshot().Member(surplus.id); self.Counted {
		t.Fatal("the node has stopped as a member")
	}
	nodetest.AwaitStates(t, "3: alive alive alive", nodes[:3]...)
	serve(t, Config{Name: "d", Data: surplus.cfg.Data, ClusterSize: 3, NoRejoin: true})
	nodetest.AwaitStates(t, "4: alive alive alive alive", nodes[:3]...)
}

func TestSurplusStepOutlastsItsDeadlineOnlyForTheQuorum(t *testing.T) {
	t.Parallel()
	nodes := runCluster(t, Config{ClusterSize: 3, DrainTimeout: time.Minute}, "a", "b", "c", "d")
	rival := nodes[0].membership
	if err := rival.AwaitTurnToLeave(t.Context()); err != nil {
		t.Fatal(err)
	}
	hasLeftAfterDeadline := func(n *running) bool {
		if err := n.stepRunner().RunStep(t.Context(), n.surplusStep(time.Now().Add(-time.Minute))); err != nil {
			t.Error(err)
		}
		return !slices.Contains(n.membership.Snapshot().Rosters[0], n.id)
	}
	// The step may expire while c is still asking the others for the cluster size, before it starts to leave.
	await(t, "an attempt of c to leave", func() bool {
		c := nodes[2]
		if hasLeftAfterDeadline(c) {
			t.Fatal("c has left without its turn")
		}
		self, _ := c.membership.Snapshot().Member(c.id)
		return self.State == membership.Draining
	})
	nodetest.AwaitStates(t, "4: alive alive draining alive", nodes[3])
	time.AfterFunc(10*shutdown.MinStepTime, rival.EndTurnToLeave)
	if !hasLeftAfterDeadline(nodes[3]) {
		t.Error("d has stopped trying to leave, although c is stopping too")
	}
}

// Nodes a, d and e of five accept a write while b and c are down. Then d and e are permanently
// lost, and b and c, which are still catching up, would form a majority without a.
func TestForgetLosesNoAcknowledgedWrite(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Name: "a"})
	join := func(name string, bytesPerSecond int64) *running {
		return run(t, Config{Name: name, Join: []string{a.Address()}, SyncLimit: bytesPerSecond})
	}
	b, c, d, e := join("b", 1), join("c", 1), join("d", 0), join("e", 0)
	nodetest.AwaitStates(t, "5: alive alive alive alive alive", a, b, c, d, e)
	write := func(key string, number uint64, nodes ...*running) {
		t.Helper()
		for _, n := range nodes {
			r := replication.Record{Key: key, Value: []byte("value"), ContentType: strings.Repeat("x", 100), Version: numbered(number)}
			if out := n.replication.Replica.Write([]replication.Record{r}); out[0].Err != nil {
				t.Fatal(out[0].Err)
			}
		}
	}
	write("before", 1, a, d, e)
	for _, n := range []*running{b, c} { // which then fetch nothing for half a minute
		await(t, "first value", func() bool { return strings.HasPrefix(n.Ask(t, "GET", "/before?r=1", ""), "200") })
	}
	write("foo", 2, a, d, e)
	d.End()
	e.End()
	nodetest.AwaitStates(t, "5: alive alive alive stopped stopped", a, b, c)
	for _, name := range []string{"d", "e"} {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if err := b.membership.Forget(ctx, name, false); !errors.Is(err, membership.ErrNotSpared) {
			t.Errorf("forget %s: got %v, want ErrNotSpared", name, err)
		}
	}
	a.End()
	await(t, "end of a", func() bool { return len(ended(t, a)) == 1 })
	if got := b.Ask(t, "GET", "/foo", ""); strings.HasPrefix(got, "404") {
		t.Errorf("read of what a majority of five had: got %q", got)
	}
}

// A node can be stopped after it has saved its removal and before it has archived its data. NoRejoin
// must not keep it down then, because it has not left.
func TestVacatedNodeRejoinsDespiteNoRejoin(t *testing.T) {
	dir := t.TempDir()
	store, err := disk.Open(disk.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	r, _ := roster.New(strings.Repeat("a", 32)).With(roster.Change{Add: store.NodeID()})
	change, _ := r.Vacate(store.NodeID())
	r, _ = r.With(change)
	saved, _ := json.Marshal(roster.Knowledge{Roster: r})
	if err := errors.Join(store.SaveState("roster", saved), store.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(Config{Data: dir, Bind: "127.0.0.1"}); !errors.Is(err, membership.ErrVacated) {
		t.Fatalf("Open: got %v, want ErrVacated", err)
	}
	end := serve(t, Config{Data: dir, NoRejoin: true})
	for deadline := time.Now().Add(time.Minute); !fileExists(dir + "/aside"); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the node has not archived its data")
		}
	}
	if err := end(); err != nil {
		t.Error(err)
	}
}
