package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/nodetest"
)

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

func TestTheFirstBackupWaitsUntilTheClusterHasFormed(t *testing.T) {
	t.Parallel()
	a := runFounder(t, Config{BackupTo: t.TempDir(), BackupInterval: time.Second})
	time.Sleep(time.Second) // the scheduler checks about 20 times
	if failure := a.backups.Status().Failure; failure != nil {
		t.Errorf("a backup has failed: %s", failure.Reason)
	}
	run(t, Config{Join: []string{a.Address()}})
	nodetest.Await(t, "a backup", func() bool { return a.backups.Status().Last != nil })
}

func TestAFounderAcceptsWritesOnlyOnceAMajorityHasJoined(t *testing.T) {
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
