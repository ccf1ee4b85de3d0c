package node

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// runReplica runs a replica of member, and waits until it is ready.
func runReplica(t *testing.T, member *running, cfg Config) *running {
	t.Helper()
	cfg.Join = []string{member.Address()}
	cfg.Replica = true
	r := run(t, cfg)
	nodetest.Await(t, "a ready replica that the member knows", func() bool {
		known, _ := member.membership.Snapshot().Member(r.id)
		return known.Replica && known.Live && known.Settings != "" && r.status.Ready() == nil
	})
	return r
}

func TestSmallReplicaLowersOnlyItsOwnLimit(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Name: "a", Memory: nodetest.LargeNode})
	a.createDatabase(t, head.Settings{})
	r := runReplica(t, a, Config{Name: "r", Memory: nodetest.SmallNode})
	a.DialDatabase(t).Want("setrange large 1999999 v", "2000000")
	r.DialDatabase(t).Want("strlen large", "2000000")
	if own, others := r.status.View().UnavailableFeatures, a.status.View().UnavailableFeatures; len(own) != 2 || others != nil {
		t.Errorf("the replica lacks %v and the member %v, want two features and none", own, others)
	}
}

func TestRestartedReplicaServesLocalReadsWithoutMembers(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Name: "a"})
	a.createDatabase(t, head.Settings{})
	a.Ask(t, "PUT", "/plain", "value")
	a.DialDatabase(t).Want("set atomic value", "OK")
	r := runReplica(t, a, Config{Name: "r"})
	a.Stop(t)()
	cfg := Config{Name: "r", Data: r.cfg.Data, Join: r.cfg.Join, Replica: true}
	for range 2 {
		r.Stop(t)()
		r = run(t, cfg)
		for path, want := range map[string]string{
			"/plain?r=1": "200", "/9/atomic?r=1": "200", "/-/keys?r=1": "200", "/missing?r=1": "404", "/-/ready": "503",
		} {
			if got := r.Ask(t, "GET", path, ""); !strings.HasPrefix(got, want) {
				t.Errorf("%s: got %s, want %s", path, got, want)
			}
		}
		r.DialRedis(t).Want("readonly", "+OK", "select 9", "+OK", "get atomic", "value")
	}
	if err := r.store.RemoveState("synced"); err != nil {
		t.Fatal(err)
	}
	r.Stop(t)()
	if got := run(t, cfg).Ask(t, "GET", "/plain?r=1", ""); !strings.HasPrefix(got, "503") {
		t.Errorf("got %s from a replica that had not completed its copy", got)
	}
}

func TestStoppedReplicaDoesNotBlockACreation(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Name: "a"})
	other := runReplica(t, a, Config{Name: "other"})
	r := runReplica(t, a, Config{Name: "r", AnyKeys: true}) // any other replica may miss a creation
	r.Stop(t)()
	for _, n := range []*running{a, other} {
		nodetest.Await(t, "a stopped replica", func() bool {
			known, _ := n.membership.Snapshot().Member(r.id)
			return known.State == membership.Stopped
		})
	}
	_, err := other.databases.Catalogue.Create(t.Context(), 9, head.Settings{})
	if err == nil || !strings.Contains(err.Error(), "--keys any") || !strings.Contains(err.Error(), "snakes forget r'") {
		t.Errorf("got %v through a replica, want the reason and the command", err)
	}
	a.createDatabase(t, head.Settings{})
	if _, isKnown := a.membership.Snapshot().Member(r.id); isKnown {
		t.Error("the replica can return with records from before the creation")
	}
}

func TestDifferentFlagsAreReportedWithoutQueryingTheNode(t *testing.T) {
	t.Parallel()
	var banner bytes.Buffer
	a := run(t, Config{Name: "a", AnyKeys: true, AtomicDatabases: []string{"1-4", "4:redeliver"}, Output: &banner})
	if want := " --atomic-db 1-3,4:redeliver --keys any --join "; !strings.Contains(banner.String(), want) {
		t.Errorf("the banner lacks %q:\n%s", want, &banner)
	}
	runReplica(t, a, Config{Name: "r", MaxValue: DefaultMaxValue, AtomicDatabases: []string{"4:redeliver,3,2,1"}})
	got := fmt.Sprint(verdict.Of([]client.View{{Members: a.status.View()}}, time.Now()).Problems)
	for text, want := range map[string]bool{
		"--keys differs: any on a; not set on r": true, "--max-value differs: 1MiB on r": true, "--atomic-db differs": false,
	} {
		if strings.Contains(got, text) != want {
			t.Errorf("got %s, want %q to be present: %t", got, text, want)
		}
	}
}

func TestReplicaThatIsTooSmallStopsBeingReadyAndThenLeaves(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Name: "a", Memory: nodetest.LargeNode})
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error)
	cfg := Config{Name: "r", Data: t.TempDir(), Join: []string{a.Address()}, Replica: true, Memory: 16 << 20}
	go func() { served <- Serve(ctx, cfg) }()
	defer func() {
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
	}()
	var r membership.Member
	awaitState := func(want membership.State) {
		t.Helper()
		nodetest.Await(t, "a replica that is "+string(want), func() bool {
			for _, r = range a.membership.Snapshot().Members {
				if r.Replica && r.State == want {
					return true
				}
			}
			return false
		})
	}
	c := a.DialRedis(t)
	_ = c.SetDeadline(time.Time{})
	keys := 0
	fillTo := func(bytes uint64) { // the index of the replica has a limit of 4 MiB
		for a.index.Usage().Used < bytes {
			command := []string{"mset"}
			for range 100 {
				keys++
				command = append(command, fmt.Sprintf("%0200d", keys), "")
			}
			if got := c.Do(command...); got != "+OK" {
				t.Fatalf("the member replies %s", got)
			}
		}
	}
	isTooSmall := func() bool {
		got := nodetest.Ask(t, r.Address, "GET", "/-/ready", "")
		return strings.HasPrefix(got, "503") && strings.Contains(got, "too little memory")
	}
	awaitState(membership.Alive)
	fillTo(4800 << 10)
	nodetest.Await(t, "a replica that is not ready", isTooSmall)
	fillTo(6800 << 10)
	awaitState(membership.Joining)
	nodetest.Await(t, "a replica that still reports the reason", isTooSmall)
	a.createDatabase(t, head.Settings{})
	if now, _ := a.membership.Snapshot().Member(r.ID); now.State != membership.Joining {
		t.Errorf("the replica is %q, want it to stay out", now.State)
	}
}

func TestReplicaServesEveryKindOfRequest(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Name: "a"})
	a.createDatabase(t, head.Settings{})
	x := run(t, Config{Name: "x", Join: []string{a.Address()}, Replica: true})
	nodetest.Await(t, "a ready replica that the member knows", func() bool {
		known, _ := a.membership.Snapshot().Member(x.id)
		return known.Replica && known.Live && x.status.Ready() == nil
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	t.Run("keys", func(t *testing.T) {
		c := x.DialRedis(t)
		c.Want("set n 1 ex 1000", "+OK", "incr n", ":2", "set n 5 nx", "$-1", "rename n m", "+OK", "keys *", "m",
			"eval return(redis.call('incr',KEYS[1])) 1 m", ":3", "get m", "3", "readonly", "+OK", "get m", "3",
			"flushdb", "+OK")
		a.DialRedis(t).Want("exists m", ":0")
	})
	t.Run("messages", func(t *testing.T) {
		sub := x.DialRedis(t)
		sub.Want("config set notify-keyspace-events K$", "+OK",
			"subscribe news", "subscribe news :1", "subscribe __keyspace@0__:k", "subscribe __keyspace@0__:k :2")
		writer := a.DialRedis(t)
		writer.Want("publish news hello", ":0", "pubsub numsub news", "news :1")
		wantMessages(sub, "message news hello")
		writer.Want("set k v", "+OK")
		wantMessages(sub, "message __keyspace@0__:k set")
	})
	t.Run("watch", func(t *testing.T) {
		a.Ask(t, "PUT", "/watched", "1")
		var values []string
		for event, err := range x.NewClient(t, "").Watch(ctx, client.Watch{Key: "watched", Values: true, Marker: client.Beginning}) {
			if err != nil {
				t.Fatalf("got %v after %v", err, values)
			}
			if event.Value == nil {
				continue
			}
			if values = append(values, string(event.Value.Data)); len(values) == 2 {
				break
			}
			a.Ask(t, "PUT", "/watched", "2")
		}
		if got := strings.Join(values, " "); got != "1 2" {
			t.Errorf("got %s", got)
		}
	})
	t.Run("lock", func(t *testing.T) {
		for _, n := range []*running{x, a} {
			lock, err := n.NewClient(t, "").Lock(ctx, "lock", client.LockConfig{})
			if err == nil {
				err = lock.Unlock(ctx)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	})
	t.Run("database", func(t *testing.T) {
		x.DialDatabase(t).WantExec("[OK 1]", "set a 1", "incr b")
		onReplica, onMember := x.block(t, "blpop first 0"), a.block(t, "blpop second 0")
		a.DialDatabase(t).Want("rpush first 1", "1")
		x.DialDatabase(t).Want("rpush second 2", "1")
		onReplica.WantNext("[first 1]")
		onMember.WantNext("[second 2]")
	})
	t.Run("Sentinel", func(t *testing.T) {
		host, port, _ := net.SplitHostPort(a.Address())
		x.DialRedis(t).Want("sentinel get-master-addr-by-name snakes", host+" "+port)
	})
}
