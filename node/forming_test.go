package node

import (
	"fmt"
	"strings"
	"testing"
)

func TestAFounderAcceptsWritesOnlyOnceAMajorityHasJoined(t *testing.T) {
	t.Parallel()
	cfg := Config{Data: t.TempDir()}
	a := run(t, cfg)
	a.ask(t, "PUT", "/used", "v") // an unused node would discard its cluster
	founders := fmt.Appendf(nil, `{"cluster":%q,"count":3}`, a.membership.Snapshot().ClusterID)
	if err := a.store.SaveState("founders", founders); err != nil {
		t.Fatal(err)
	}
	cfg.Join = []string{a.Address()}
	a.stop(t)()
	a = run(t, cfg)
	if got := a.ask(t, "PUT", "/k", "v"); !strings.HasPrefix(got, "503") {
		t.Errorf("PUT: got %s, want 503", got)
	}
	if got := a.ask(t, "GET", "/-/ready", ""); !strings.Contains(got, "waiting for 1 more member") {
		t.Errorf("readiness: got %s", got)
	}
	a.dialRedis(t).want("set k v nx", "-TRYAGAIN...")
	awaitRoster(t, a, run(t, Config{Join: []string{a.Address()}}))
	if got := a.ask(t, "PUT", "/k", "v"); !strings.HasPrefix(got, "201") {
		t.Errorf("PUT: got %s, want 201", got)
	}
}
