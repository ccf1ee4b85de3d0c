package node

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/health/machinetime"
	"github.com/protocol7/snakes/node/internal/service/sentinel"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestMayBeExpectedOnlyIfMembersCanFindTheNode(t *testing.T) {
	password := strings.Repeat("p", 32)
	for name, row := range map[string]struct {
		cfg  Config
		want bool
	}{
		"fixed port":          {Config{Port: 9000}, true},
		"password and secret": {Config{Port: 9000, Password: password, SecretFile: "secret"}, true},
		"only a password":     {Config{Port: 9000, Password: password}, false},
		"port 0":              {Config{}, false},
		"temporary":           {Config{Port: 9000, BootstrapImmediately: true}, false},
	} {
		if got := row.cfg.mayBeExpected(); got != row.want {
			t.Errorf("%s: got %t, want %t", name, got, row.want)
		}
	}
}

// runFounder runs the first of three nodes that bootstrap a cluster together.
func runFounder(t *testing.T, cfg Config) *running {
	t.Helper()
	cfg.Data = t.TempDir()
	a := run(t, Config{Data: cfg.Data})
	a.Ask(t, "PUT", "/used", "v") // an unused node would discard its cluster
	founders := fmt.Appendf(nil, `{"cluster":%q,"count":3}`, a.membership.Snapshot().ClusterID)
	if err := a.store.SaveState("founders", founders); err != nil {
		t.Fatal(err)
	}
	cfg.Join = []string{a.Address()}
	a.Stop(t)()
	return run(t, cfg)
}

func TestFirstBackupWaitsUntilTheClusterHasFormed(t *testing.T) {
	t.Parallel()
	a := runFounder(t, Config{BackupTo: t.TempDir(), BackupInterval: time.Second})
	time.Sleep(time.Second) // the scheduler checks about 20 times
	if failure := a.backups.Status().Failure; failure != nil {
		t.Errorf("a backup has failed: %s", failure.Reason)
	}
	run(t, Config{Join: []string{a.Address()}})
	nodetest.Await(t, "a backup", func() bool { return a.backups.Status().Last != nil })
}

func TestFounderAcceptsWritesOnlyOnceAMajorityHasJoined(t *testing.T) {
	t.Parallel()
	a := runFounder(t, Config{})
	if got := a.Ask(t, "PUT", "/k", "v"); !strings.HasPrefix(got, "503") {
		t.Errorf("PUT: got %s, want 503", got)
	}
	if got := a.Ask(t, "GET", "/-/ready", ""); !strings.Contains(got, "waiting for 1 more member") {
		t.Errorf("readiness: got %s", got)
	}
	a.DialRedis(t).Want("set k v nx", "-TRYAGAIN...")
	awaitRoster(t, a, run(t, Config{Join: []string{a.Address()}}))
	if got := a.Ask(t, "PUT", "/k", "v"); !strings.HasPrefix(got, "201") {
		t.Errorf("PUT: got %s, want 201", got)
	}
}

// rebootAnHourAhead starts a stopped node as if its machine had booted with a clock that is an hour ahead.
func rebootAnHourAhead(t *testing.T, stopped, seed *running) *running {
	t.Helper()
	store, err := disk.Open(disk.Config{Dir: stopped.cfg.Data})
	if err != nil {
		t.Fatal(err)
	}
	saved := fmt.Appendf(nil, "%d 0 0 earlier-boot", time.Now().Add(time.Hour).UnixMilli())
	if err := errors.Join(store.SaveState("cluster-time", saved), store.Close()); err != nil {
		t.Fatal(err)
	}
	return run(t, Config{Name: stopped.Name(), Data: stopped.cfg.Data, AnyKeys: true, Join: []string{seed.Address()}})
}

func TestNodeWithUnknownTimeReplacesButDoesNotReadValuesWithATTL(t *testing.T) {
	t.Parallel()
	a, b, c := runThree(t, Config{AnyKeys: true})
	a.createDatabase(t, head.Settings{})
	databases := []string{"8", "9"} // plain keys and a database
	for _, db := range databases {
		for _, key := range []string{"live", "put", "delete", "set", "del"} {
			a.AwaitResponse(t, "PUT", "/"+db+"/"+key+"?ttl=2h", "1", "20")
		}
		a.AwaitResponse(t, "PUT", "/"+db+"/doubtful?ttl=30m", "1", "20")
	}
	nodetest.Await(t, "an agreed time", b.replication.Replica.Time.IsAgreed)
	c.Stop(t)()
	a.Stop(t)()
	a = rebootAnHourAhead(t, a, b)
	a.awaitProblem(t, verdict.CodeTimeUnknown, "fail on a")
	nodetest.Await(t, "ready nodes", func() bool { return a.status.Ready() == nil && b.status.Ready() == nil })

	redis := a.DialRedis(t)
	_ = redis.SetDeadline(time.Now().Add(3 * time.Minute))
	for _, db := range databases {
		for _, step := range [][4]string{
			{"GET", "/%s/live", "", "cannot determine"},
			{"GET", "/%s/live?r=quorum", "", "cannot determine"},
			{"GET", "/-/keys?prefix=%s/live&values=1", "", `Z"}],"next"`}, // no value follows the expiry time
			{"POST", "/%s/live?add=1", "", "cannot determine"},
			{"PUT", "/%s/live?value=keep", "", "cannot determine"},
			{"GET", "/%s/live?r=1", "", "200 1"},
			{"PUT", "/%s/live?ttl=keep", "2", "201"},
			{"PUT", "/%s/plain", "1", "201"},
			{"POST", "/%s/plain?add=1", "", "200"},
			{"PUT", "/%s/put", "2", "201"},
			{"GET", "/%s/put", "", "200 2"},
			{"DELETE", "/%s/delete", "", "20"},
			{"GET", "/%s/delete", "", "404"},
			{"GET", "/%s/doubtful", "", "cannot determine"},
			{"GET", "/%s/doubtful?r=1", "", "cannot determine"},
			{"PUT", "/%s/new?ttl=1h", "1", "cannot determine"},
			{"POST", "/-/locks/%s/job", "", "cannot determine"},
		} {
			a.AwaitResponse(t, step[0], fmt.Sprintf(step[1], db), step[2], step[3])
		}
		if db == "9" {
			const rejected = "-TRYAGAIN This node cannot determine..."
			redis.Want("select "+db, "+OK", "get live", rejected, "incr live", rejected, "exists live", rejected,
				"getdel live", rejected, "set live 3 get", rejected, "persist live", rejected, "rename live other", rejected,
				"append live x", rejected,
				"set set 2", "+OK", "get set", "2", "del del", ":1", "exists del", ":0",
				"get doubtful", rejected, "exists doubtful", rejected, "set doubtful 2 nx", rejected,
				"set new 1 ex 60", rejected, "expire live 60", rejected)
		}
		b.AwaitResponse(t, "GET", "/"+db+"/doubtful", "", "200 1")
		b.AwaitResponse(t, "GET", "/"+db+"/live", "", "200 2")
		b.acquireLock(t, db+"/job")
	}

	if got := a.sentinelHealth(); got != sentinel.Degraded {
		t.Errorf("got the Sentinel health %d, want %d", got, sentinel.Degraded)
	}
	_, port, _ := net.SplitHostPort(b.Address())
	nodetest.Await(t, "b as the master", func() bool {
		return strings.HasSuffix(redis.Do("sentinel", "get-master-addr-by-name", "snakes"), port)
	})
}

// The kernel decides whether the clock counts as synchronised, so the test accepts either state.
func TestUnsynchronisedClockIsReportedOnlyWhileValuesHaveATTL(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Name: "a"})
	for _, step := range []struct {
		method, path string
		expires      bool
	}{
		{"PUT", "/stays", false},
		{"PUT", "/ends?ttl=1h", true},
		{"DELETE", "/ends", false},
	} {
		if got := n.Ask(t, step.method, step.path, ""); !strings.HasPrefix(got, "20") {
			t.Fatalf("%s %s: got %s", step.method, step.path, got)
		}
		if got := n.hasExpiringValues(); got != step.expires {
			t.Errorf("after %s %s: got values that expire: %v, want %v", step.method, step.path, got, step.expires)
		}
		await(t, "a remark only if values expire by a clock that is not synchronised", func() bool {
			isRemarked := strings.Contains(n.Ask(t, "GET", "/-/ready", ""), "[!] this machine's clock is not synchronised")
			return isRemarked == (step.expires && machinetime.IsUnsynchronised())
		})
	}
}
