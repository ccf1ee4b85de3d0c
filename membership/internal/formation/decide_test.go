package formation

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	_ "github.com/protocol7/snakes/test/support/seed"
)

type change = func(*Facts)

// factsWith describes the empty node 5 with seeds, an hour after its start, and applies changes.
func factsWith(changes ...change) Facts {
	f := Facts{
		Flags: Flags{HasSeeds: true, BootstrapAfter: 5 * time.Second, SettleFor: time.Second, InvitationTimeout: 25 * time.Second},
		Saved: Saved{ID: "5"}, Uptime: time.Hour, IsDiscovering: true, Round: &Round{},
	}
	for _, change := range changes {
		change(&f)
	}
	return f
}

func meets(p Peer) change {
	p.Name, p.Address, p.KnownFor = "n"+p.ID, "host"+p.ID, 2*time.Second
	return func(f *Facts) { f.Peers = append(f.Peers, p) }
}

func empty(id string) change { return meets(Peer{ID: id, IsDiscovering: true}) }
func member(id string) change {
	return meets(Peer{ID: id, Cluster: "other", IsMember: true, IsJoinable: true})
}

func single(id string, hasWrites bool) change {
	return meets(Peer{ID: id, Cluster: "of " + id, IsMember: true, IsDiscovering: true, HasWrites: hasWrites})
}

func silent(id string) change {
	return func(f *Facts) {
		f.Round.Failures = append(f.Round.Failures, Failure{Address: "host" + id, Seed: "name", Cause: "refused"})
	}
}

func unroutable(f *Facts) {
	f.Round.Unroutable = Failures{{Address: "host9", Seed: "name", Cause: "no route"}}
}

// nearby makes the first failure that of an mDNS result.
func nearby(f *Facts) { f.Round.Failures[0].Seed = "" }

func inCluster(members int) change {
	return func(f *Facts) { f.Cluster, f.Members, f.IsMember, f.IsDiscovering = "own", members, true, members == 1 }
}

func after(seconds time.Duration) change { return func(f *Facts) { f.Uptime = seconds * time.Second } }

func aloneFor(seconds time.Duration) change {
	return func(f *Facts) { f.Round.AloneFor = seconds * time.Second }
}
func polled(ids ...string) change { return func(f *Facts) { f.Poll = &Poll{Empty: ids} } }

func unjoined(f *Facts)  { f.Unjoined = Failures{{Address: "host9", Cause: "other secret"}} }
func expecting(f *Facts) { f.BootstrapExpect = 3 }
func noSeeds(f *Facts)   { f.HasSeeds = false }
func notDialed(f *Facts) { f.Round = nil }
func loading(f *Facts)   { f.Round.Failures[0].MayBeLoading = true }
func justMet(f *Facts)   { f.Peers[0].KnownFor = 0 }
func sized(f *Facts)     { f.ClusterSize = 3 }
func joinOnly(f *Facts)  { f.JoinOnly = true }
func written(f *Facts)   { f.HasWrites, f.HasClientWrites = true, true }
func removed(f *Facts)   { f.HasLostCluster = true }
func excluded(f *Facts)  { f.Exclusion = errors.New("failed a check") }
func cloned(f *Facts)    { f.HasDiscarded, f.HasMetClone = true, true }

func knownFor(seconds time.Duration) change {
	return func(f *Facts) { f.Peers[0].KnownFor = seconds * time.Second }
}

func TestDecide(t *testing.T) {
	for _, row := range []struct {
		name  string
		facts Facts
		want  Action
		text  string // part of the rule or the reason
	}{
		// The rows of "Bootstrapping and joining" in the manual.
		{"empty, without --join", factsWith(noSeeds, notDialed, after(0)), Bootstrap, "no seeds"},
		{"empty, without --join, listening", factsWith(noSeeds, notDialed, func(f *Facts) { f.IsListening = true }), Wait, ""},
		{"empty, reaches a member", factsWith(member("6"), silent("7"), after(0)), Join, ""},
		{"empty, reaches only new nodes", factsWith(empty("6"), empty("7"), after(2)), Bootstrap, "lowest id"},
		{"empty, lists only itself", factsWith(aloneFor(5)), Bootstrap, "refer to this node"},
		{"empty, reaches no node", factsWith(silent("6"), silent("7")), Wait, "host6, host7: refused"},
		{"member, without --join", factsWith(inCluster(3), noSeeds), Stay, "<nil>"},
		{"single node, reaches another cluster", factsWith(inCluster(1), written, member("6")), Join, "still looking"},

		// The rows of "Preventing a second cluster".
		{"size, all confirm", factsWith(sized, empty("6"), empty("7"), polled("6", "7")), Bootstrap, "enough"},
		{"size, not polled", factsWith(sized, empty("6"), empty("7")), Wait, "yet to confirm"},
		{"size, one node votes twice", factsWith(sized, empty("6"), empty("7"), polled("5", "6", "6")), Wait, "2 of the 3"},
		{"size, too few", factsWith(sized, empty("6")), Wait, "2 of the 3 empty nodes that --cluster-size"},
		{"size, silent seed", factsWith(sized, empty("6"), empty("7"), silent("8")), Wait, "host8: refused"},
		{"size, higher id", factsWith(sized, empty("4"), empty("7")), Wait, "n4 at host4 is to bootstrap"},
		{"size, without --join", factsWith(sized, noSeeds), Bootstrap, "no seeds"},
		{"expect, all confirm", factsWith(expecting, empty("6"), empty("7"), polled("6", "7")), Bootstrap, "enough"},
		{"expect, too few", factsWith(expecting, empty("6")), Wait, "2 of the 3 empty nodes that --bootstrap-expect"},
		{"expect, silent seed", factsWith(expecting, empty("6"), empty("7"), silent("8")), Wait, "host8: refused"},
		{"expect, cluster of one", factsWith(expecting, single("6", true), notDialed, after(0)), Join, ""},
		{"unroutable address, new nodes", factsWith(ownSeed, unroutable, empty("6")), Bootstrap, "lowest id"},
		{"unroutable address, size", factsWith(ownSeed, unroutable, sized, empty("6"), empty("7"), polled("6", "7")), Bootstrap, "enough"},
		{"unroutable address, alone", factsWith(ownSeed, unroutable, aloneFor(5)), Wait, "host9: no route"},
		{"unroutable address, expects one", factsWith(ownSeed, unroutable, polled(), func(f *Facts) { f.BootstrapExpect = 1 }), Wait, "host9: no route"},
		{"seed is a node", factsWith(empty("6"), unjoined), Wait, "host9: other secret; correct that"},
		{"seed is a node, first round is slow", factsWith(empty("6"), unjoined, notDialed), Wait, "host9"},
		{"seed is a node, joined since", factsWith(empty("9"), unjoined), Bootstrap, ""},
		{"seed is a node, another is a member", factsWith(member("6"), unjoined), Join, ""},
		{"join only", factsWith(joinOnly, empty("6"), polled("6")), Wait, "--join-only"},

		// "Checks before joining".
		{"single node, cannot merge", factsWith(inCluster(1), excluded, member("6")), Join, "failed a check"},
		{"excluded, retries", factsWith(excluded, member("6")), Join, "failed a check"},
		{"excluded, members are gone", factsWith(excluded, empty("6")), Wait, "failed a check"},

		{"lists only itself, briefly", factsWith(aloneFor(4)), Wait, ""},
		{"lists only itself, invited", factsWith(ownSeed, aloneFor(9), invited), Wait, ""},
		{"lists only itself, invited, has met a node", factsWith(ownSeed, invited, empty("6")), Wait, ""},
		{"lists only itself, has met a node, 3 s", factsWith(ownSeed, empty("6"), after(3)), Wait, ""},
		{"lists only itself, has met a node, 4 s", factsWith(ownSeed, empty("6"), after(4)), Bootstrap, ""},
		{"peer lists only itself, 3 s", factsWith(meets(Peer{ID: "6", AwaitsInvitation: true}), knownFor(3)), Wait, ""},
		{"peer lists only itself, 4 s", factsWith(meets(Peer{ID: "6", AwaitsInvitation: true}), knownFor(4)), Bootstrap, ""},
		{"only seed has moved", factsWith(ownSeed, aloneFor(9), moved), Wait, "--join host7, or with the --name of a member that is down"},
		{"only seed has moved, has met a node", factsWith(ownSeed, moved, empty("6")), Wait, "another --cluster name"},
		{"only seed has moved, size", factsWith(ownSeed, moved, sized, empty("6"), empty("7"), polled("6", "7")), Wait, "--join host7"},
		{"several seeds have moved", factsWith(seedBeside("host6"), movedWith("host6"), empty("6")), Wait, "--join host7"},
		{"one of several seeds has moved", factsWith(seedBeside("host6"), moved, empty("6")), Bootstrap, ""},
		{"several seeds have moved, one member invites", factsWith(seedBeside("host6"), moved, invitedBy("host8", "host6"), empty("6")), Wait, "--join host7"},
		{"one of two seeds, invited", factsWith(seedBeside("host6"), invitedBy("host8", "host6"), empty("6")), Wait, ""},
		{"one of two seeds, 3 s", factsWith(seedBeside("host6"), empty("6"), after(3)), Wait, ""},
		{"one of two seeds, 4 s", factsWith(seedBeside("host6"), empty("6"), after(4)), Bootstrap, ""},
		{"one of two seeds, size, 2 s", factsWith(seedBeside("host6"), sized, empty("6"), empty("7"), polled("6", "7"), after(2)), Bootstrap, ""},
		{"other seeds, invited", factsWith(invited, empty("6")), Bootstrap, ""},
		{"higher id", factsWith(empty("4"), empty("7")), Wait, ""},
		{"lower id only joins", factsWith(meets(Peer{ID: "4", JoinOnly: true})), Bootstrap, ""},
		{"only a replica", factsWith(meets(Peer{ID: "6", IsReplica: true})), Wait, ""},
		{"a node has just appeared", factsWith(empty("6"), justMet), Wait, ""},
		{"first round is slow", factsWith(empty("6"), notDialed), Wait, ""},
		{"silent seed", factsWith(empty("6"), silent("7")), Wait, "host7: refused; start that node or, if it has no data, remove it from --join"},
		{"silent seed, higher id", factsWith(empty("4"), silent("7")), Wait, "host7: refused; start that node"},
		{"silent seed, clone", factsWith(cloned, empty("4"), silent("7")), Wait, "host7: refused"},
		{"silent seed has appeared", factsWith(empty("6"), silent("6"), after(2)), Bootstrap, ""},
		{"silent mDNS result, 4 s", factsWith(empty("6"), silent("7"), nearby, after(4)), Wait, "host7: refused"},
		{"silent mDNS result, 5 s", factsWith(empty("6"), silent("7"), nearby, after(5)), Bootstrap, ""},
		{"closed connection, 59 s", factsWith(empty("6"), silent("7"), nearby, loading, after(59)), Wait, "host7"},
		{"closed connection, 60 s", factsWith(empty("6"), silent("7"), nearby, loading, after(60)), Bootstrap, ""},
		{"learner without members", factsWith(meets(Peer{ID: "6", Cluster: "other"})), Wait, "status --server host6"},
		{"removed", factsWith(removed, noSeeds, empty("6")), Wait, "was in one before"},
		{"clone that kept its id", factsWith(cloned, empty("4")), Bootstrap, "clones"},
		{"no seed leads to the cluster", factsWith(meets(Peer{ID: "6", Cluster: "other", IsMember: true})), Wait, ""},
		{"member, meets another cluster", factsWith(inCluster(3), member("6")), Stay, "<nil>"},
		{"single node, before dialing", factsWith(inCluster(1), notDialed), Stay, "still looking"},
		{"single nodes, higher id", factsWith(inCluster(1), single("4", false)), Join, ""},
		{"single nodes, lower id", factsWith(inCluster(1), single("6", false)), Stay, "<nil>"},
		{"single nodes with writes, higher id", factsWith(inCluster(1), written, single("4", true)), Join, ""},
		{"single nodes with writes, lower id", factsWith(inCluster(1), written, single("6", true)), Stay, "<nil>"},
		{"single nodes, only this has writes", factsWith(inCluster(1), written, single("4", false)), Stay, "<nil>"},
		{"single nodes, only the other has writes", factsWith(inCluster(1), single("6", true)), Join, ""},
	} {
		if d := Decide(row.facts); d.Action != row.want || !strings.Contains(fmt.Sprint(d.Rule, d.Reason), row.text) {
			t.Errorf("%s: got %+v, want %s with %q", row.name, d, row.want, row.text)
		}
	}
}

// Each run starts from facts that allow a bootstrap under one of the rules, and varies them.
func TestEvidenceOfAClusterPreventsBootstrap(t *testing.T) {
	allowed := [][]change{
		{noSeeds}, {aloneFor(5)}, {empty("6")}, {cloned, empty("4")}, {sized, empty("6"), empty("7"), polled("6", "7")},
	}
	variations := []change{
		noSeeds, sized, expecting, joinOnly, written, cloned, aloneFor(9), after(1), after(9), empty("3"), empty("8"), silent("2"),
		polled("6", "7", "8"), meets(Peer{ID: "1", IsReplica: true}),
	}
	evidence := map[string]change{
		"own cluster":    inCluster(1),
		"former cluster": removed,
		"failed check":   excluded,
		"unjoined seed":  unjoined,
		"invitation":     func(f *Facts) { ownSeed(f); invited(f) },
		"moved seed":     func(f *Facts) { ownSeed(f); moved(f) },
		"seed of a peer": meets(Peer{ID: "9", HasUnjoined: true}),
		"member":         member("9"),
		"single node":    single("9", false),
		"learner":        meets(Peer{ID: "9", Cluster: "other"}),
		"replica":        meets(Peer{ID: "9", Cluster: "other", IsReplica: true}),
	}
	rapid.Check(t, func(t *rapid.T) {
		varied := rapid.SliceOfN(rapid.SampledFrom(variations), 0, 5).Draw(t, "variations")
		for _, base := range allowed {
			if d := Decide(factsWith(base...)); d.Action != Bootstrap {
				t.Fatalf("without evidence: got %+v", d)
			}
			for name, add := range evidence {
				f := factsWith(slices.Concat(base, varied, []change{add})...)
				d := Decide(f)
				if d.Action == Bootstrap || d.NeedsPoll || f.Cluster == "" && (d.Reason == nil || Objection(f) == "") {
					t.Fatalf("%s: got %+v and the objection %q for %+v", name, d, Objection(f), f)
				}
			}
		}
	})
}

func TestFailureRemainsUntilItsSeedIsJoinedOrUnlisted(t *testing.T) {
	old := Failures{{Seed: "db", Address: "ip1"}}
	for name, row := range map[string]struct {
		now       Failures
		addresses []string
		want      int
	}{
		"still fails":                    {old, []string{"ip1"}, 1},
		"joined":                         {nil, []string{"ip1"}, 0},
		"joined, a second address fails": {Failures{{Seed: "db", Address: "ip2"}}, []string{"ip1", "ip2"}, 0},
		"no longer resolves":             {Failures{{Seed: "db", Address: "db"}}, nil, 1},
		"moved and fails":                {Failures{{Seed: "db", Address: "ip2"}}, []string{"ip2"}, 1},
		"moved and joined":               {nil, []string{"ip2"}, 0},
		"dialed, but not as a seed":      {Failures{{Address: "ip1"}}, nil, 0},
	} {
		if got := old.Remaining(row.now, row.addresses); len(got) != row.want {
			t.Errorf("%s: got %d failures, want %d", name, len(got), row.want)
		}
	}
}

func TestSingleNodeIsTheLastHost(t *testing.T) {
	var ids string
	for _, host := range Decide(factsWith(member("7"), single("1", true), member("6"))).Hosts {
		ids += host.ID
	}
	if ids != "671" {
		t.Errorf("got the order %s, want 671", ids)
	}
}
