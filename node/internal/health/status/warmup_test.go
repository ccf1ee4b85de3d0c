package status

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/membership"
)

// viewWith returns the view of a member beside others, which are ready (r), ready but cold (c), ready after skipping
// their wait (s), warming up (w), down (x), catching up (u), draining (d), without a disk (f), or replicas (p).
func viewWith(others string) *membership.Snapshot {
	view := &membership.Snapshot{Self: "a", Rosters: [][]string{nil}}
	warmth := map[rune]membership.Warmth{'c': membership.Reading, 's': membership.StartedCold, 'w': membership.WarmingUp}
	for i, kind := range "w" + others {
		m := membership.Member{
			ID: string(rune('a' + i)), State: membership.Alive, Warmth: warmth[kind],
			Counted: kind != 'p', Replica: kind == 'p', Live: kind != 'x', Synced: kind != 'u',
		}
		switch kind {
		case 'd':
			m.State = membership.Draining
		case 'f':
			m.Disk = "failed"
		}
		if m.Counted {
			view.Rosters[0] = append(view.Rosters[0], m.ID)
		}
		view.Members = append(view.Members, m)
	}
	return view
}

func TestAMemberWaitsOnlyBesideAReadyMajority(t *testing.T) {
	for others, want := range map[string]waitOutcome{
		"": waitSkipped, "r": waitSkipped, "pp": waitSkipped,

		"rr": waiting, "rc": waiting, "cc": waiting, "rs": waiting,
		"rx": waitSkipped, "ru": waitSkipped, "rd": waitSkipped, "rf": waitSkipped, "rw": waitSkipped, "rxp": waitSkipped,
		"ww": waitSkipped, "sw": waitSkipped, "ss": waitSkipped,

		"rrrr": waiting, "rrrx": waiting, "rrrw": waiting, "rrrd": waiting, "rssx": waiting,
		"rrxx": waitSkipped, "rrww": waitSkipped, "rrxd": waitSkipped, "wwww": waitSkipped, "ssss": waitSkipped,
	} {
		if got := decideWait(waitFacts{isLoading: true, knowsMembers: true, view: viewWith(others)}); got != want {
			t.Errorf("beside %q: got %d, want %d", others, got, want)
		}
	}
}

func TestWhatEndsTheWaitForTheWarmUp(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*waitFacts)
		want   waitOutcome
	}{
		"cached files":    {func(f *waitFacts) { f.isLoading = false }, waitFinished},
		"after 44 s":      {func(f *waitFacts) { f.uptime = 44 * time.Second }, waiting},
		"after 45 s":      {func(f *waitFacts) { f.uptime = 45 * time.Second }, waitFinished},
		"replica":         {func(f *waitFacts) { f.view.Members[0].Replica = true }, waitFinished},
		"unknown members": {func(f *waitFacts) { *f = waitFacts{isLoading: true, view: viewWith("rx")} }, waiting},
	} {
		facts := waitFacts{isLoading: true, knowsMembers: true, view: viewWith("rr")}
		c.change(&facts)
		if got := decideWait(facts); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestWarmthFollowsTheWarmUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := disk.WarmUp{IsRunning: true, IsCold: true}
		w := &WarmUp{Started: time.Now(), Store: func() disk.WarmUp { return store }}
		want := func(others string, canServe bool, want membership.Warmth) {
			t.Helper()
			if got := w.update(viewWith(others), canServe); got != want {
				t.Fatalf("got the warmth %d, want %d", got, want)
			}
		}
		want("xx", false, membership.WarmingUp)
		time.Sleep(time.Second)
		want("rx", true, membership.WarmingUp) // the third member may not have responded yet
		time.Sleep(maxDiscoveryWait)
		want("rr", true, membership.WarmingUp)
		want("rx", true, membership.StartedCold)
		want("rr", true, membership.StartedCold) // the wait never resumes

		store = disk.WarmUp{IsCold: true, FileReads: busyReads}
		want("rr", true, membership.Reading)
		store.FileReads = 1
		want("rr", true, membership.Reading)
		time.Sleep(readingTime)
		want("rr", true, membership.Cold)
		store = disk.WarmUp{FileReads: busyReads}
		want("rr", true, membership.Warm)
	})
}

func TestMembersAnnounceTheSpeedOfTheirDisks(t *testing.T) {
	slow := disk.WarmUp{IsSlow: true}
	fast := disk.WarmUp{IsFast: true}
	for name, c := range map[string]struct {
		store    disk.WarmUp
		others   string // the first one has a slow disk
		want     membership.Warmth
		isProbed bool
	}{
		"slow":                  {slow, "rr", membership.SlowReads, false},
		"slow and cold":         {disk.WarmUp{IsSlow: true, IsCold: true}, "rr", membership.Cold | membership.SlowReads, false},
		"fast":                  {fast, "rr", membership.FastReads, true},
		"not known to be fast":  {disk.WarmUp{}, "rr", membership.Warm, true},
		"beside a dead member":  {fast, "xr", membership.Warm, false},
		"beside a slow replica": {fast, "prr", membership.Warm, false},
	} {
		isProbed := false
		w := &WarmUp{Store: func() disk.WarmUp { return c.store }, Probe: func() { isProbed = true }}
		view := viewWith(c.others)
		view.Members[1].Warmth |= membership.SlowReads
		if got := w.update(view, true); got != c.want || isProbed != c.isProbed {
			t.Errorf("%s: got the warmth %d and a probe %t, want %d and %t", name, got, isProbed, c.want, c.isProbed)
		}
	}
}

func TestSlowReadsDoNotMakeAMemberWaitAfterAPowerCut(t *testing.T) {
	view := viewWith("ss")
	view.Members[1].Warmth |= membership.SlowReads
	if got := decideWait(waitFacts{isLoading: true, knowsMembers: true, view: view}); got != waitSkipped {
		t.Errorf("got %d, want %d", got, waitSkipped)
	}
}
