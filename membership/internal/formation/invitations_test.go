package formation

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

func ownSeed(f *Facts)   { f.Round.IsSeed = true }
func invited(f *Facts)   { invitedBy("host8")(f) }
func ownWrites(f *Facts) { f.HasWrites = true }
func suspended(f *Facts) { f.Suspension = errors.New("the saved reason") }

func moved(f *Facts) {
	f.Invitations.AsSeed = append(f.Invitations.AsSeed, Invitation{From: "host7", HasMoved: true, IsCurrent: true})
}

// movedWith is like moved, from a member with further seeds.
func movedWith(seeds ...string) change {
	return func(f *Facts) {
		moved(f)
		f.Invitations.AsSeed[len(f.Invitations.AsSeed)-1].Seeds = seeds
	}
}

// seedBeside makes the node one of its own seeds.
func seedBeside(others ...string) change {
	return func(f *Facts) {
		f.Round.IsSeed = true
		for _, address := range others {
			f.Round.OtherSeeds = append(f.Round.OtherSeeds, Seed{Text: "name", Address: address})
		}
	}
}

func hasFallenSilent(f *Facts) { f.Invitations.AsSeed[0].IsCurrent = false }
func cannotResolve(f *Facts)   { f.Invitations.AsSeed[0].Unresolved = []string{"name"} }

func invitedBy(member string, seeds ...string) change {
	return func(f *Facts) {
		f.Invitations.AsSeed = append(f.Invitations.AsSeed, Invitation{From: member, Seeds: seeds})
	}
}

func TestInviterFollowsTheFacts(t *testing.T) {
	for name, row := range map[string]struct {
		facts Facts
		want  string
	}{
		"own seed":                              {factsWith(ownSeed, invited), "host8"},
		"own seed, with other nodes":            {factsWith(ownSeed, invited, empty("6")), "host8"},
		"own seed, with a size":                 {factsWith(ownSeed, invited, sized), "host8"},
		"writes at level one":                   {factsWith(ownSeed, invited, written), "host8"},
		"not invited":                           {factsWith(ownSeed), ""},
		"other seeds":                           {factsWith(invited, silent("6")), ""},
		"no seeds":                              {factsWith(invited, noSeeds, inCluster(1)), ""},
		"before the first round":                {factsWith(invited, notDialed), ""},
		"bootstrapped and unused":               {factsWith(ownSeed, invited, inCluster(1)), "host8"},
		"bootstrapped, with databases":          {factsWith(ownSeed, invited, inCluster(1), ownWrites), "host8"},
		"the seed has moved":                    {factsWith(ownSeed, moved), ""},
		"another member still reports the move": {factsWith(ownSeed, moved, invited), ""},
		"that member has stopped":               {factsWith(ownSeed, moved, hasFallenSilent, invited), "host8"},
		"the same unresolved name":              {factsWith(seedBeside(""), invitedBy("host8", "name")), "host8"},
		"another unresolved name":               {factsWith(seedBeside(""), invitedBy("host8", "other")), ""},
		"the same name at another address":      {factsWith(seedBeside("b"), invitedBy("host8", "name", "c")), ""},
		"the member cannot resolve the name":    {factsWith(seedBeside("b"), invitedBy("host8", "name"), cannotResolve), "host8"},
		"the same two seeds":                    {factsWith(seedBeside("b"), invitedBy("host8", "a", "b")), "host8"},
		"the member has more seeds":             {factsWith(seedBeside("b"), invitedBy("host8", "a", "b", "c")), "host8"},
		"this node has more seeds":              {factsWith(seedBeside("b", "c"), invitedBy("host8", "a", "b")), ""},
		"the member runs 1.12.0":                {factsWith(seedBeside("b"), invited), ""},
		"only one member has both":              {factsWith(seedBeside("b"), invitedBy("host7", "a"), invitedBy("host8", "a", "b")), "host8"},
		"no member has all":                     {factsWith(seedBeside("b", "c"), invitedBy("host7", "b"), invitedBy("host8", "c")), ""},
		"shared seeds, but not itself":          {factsWith(seedBeside("b"), invitedBy("host8", "b"), func(f *Facts) { f.Round.IsSeed = false }), ""},
		"two seeds, in use":                     {factsWith(seedBeside("b"), invitedBy("host8", "b"), inCluster(1), joined), ""},
		"bootstrapped, written":                 {factsWith(ownSeed, invited, inCluster(1), written), ""},
		"bootstrapped, joined":                  {factsWith(ownSeed, invited, inCluster(1), joined), ""},
		"bootstrapped, with a replica":          {factsWith(ownSeed, invited, inCluster(1), withReplica), ""},
	} {
		if got := row.facts.Inviter(); got != row.want {
			t.Errorf("%s: got %q, want %q", name, got, row.want)
		}
	}
}

func TestExpectedAsNamesTheMissingMember(t *testing.T) {
	for name, row := range map[string]struct {
		missing          []string
		isSeed, hasSeeds bool
		want             string
	}{
		"same name":                     {missing: []string{"old", "own"}, want: "own"},
		"same name, with seeds":         {missing: []string{"own"}, hasSeeds: true, want: "own"},
		"new name at a seed":            {missing: []string{"old"}, isSeed: true, want: "old"},
		"new name at another address":   {missing: []string{"old"}},
		"new name, with seeds":          {missing: []string{"old"}, isSeed: true, hasSeeds: true},
		"seed without a missing member": {isSeed: true},
	} {
		if got := (Flags{HasSeeds: row.hasSeeds}).ExpectedAs("own", row.missing, row.isSeed); got != row.want {
			t.Errorf("%s: got %q, want %q", name, got, row.want)
		}
	}
}

// expectedAfter describes a node without seeds that a member first contacts this long after its bootstrap.
func expectedAfter(seconds time.Duration) change {
	return func(f *Facts) {
		inCluster(1)(f)
		noSeeds(f)
		f.BootstrappedAt = time.Unix(1000, 0)
		f.Invitations = Invitations{AsMemberBy: "host8", AsMemberSince: f.BootstrappedAt.Add(seconds * time.Second)}
		f.Invitations.AsMemberName = "first"
	}
}

func TestDecideSuspendsAnExpectedNode(t *testing.T) {
	const waysOut = "restart it with --join host8; if the new cluster is intended, stop the old nodes, or forget first"
	for name, row := range map[string]struct {
		facts Facts
		want  string // part of the reason, or "" if the node serves
	}{
		"contact after 2 s":                {factsWith(expectedAfter(2)), waysOut},
		"contact after 59 s":               {factsWith(expectedAfter(59)), waysOut},
		"contact before":                   {factsWith(expectedAfter(-5)), waysOut},
		"written":                          {factsWith(expectedAfter(2), written), "backup -r 1 and move its data directory aside"},
		"joined by a replica":              {factsWith(expectedAfter(2), withReplica), waysOut},
		"about to join":                    {factsWith(expectedAfter(2), member("8")), waysOut},
		"restarted, 24 s":                  {factsWith(inCluster(1), suspended, after(24)), "the saved reason"},
		"restarted, 25 s":                  {factsWith(inCluster(1), suspended, after(25)), ""},
		"restarted and contacted":          {factsWith(expectedAfter(600), suspended), waysOut},
		"restarted and joined":             {factsWith(inCluster(1), suspended, after(1), joined), ""},
		"restarted as a learner":           {factsWith(inCluster(1), suspended, after(1), func(f *Facts) { f.IsMember = false }), ""},
		"invited after the bootstrap":      {factsWith(inCluster(1), ownSeed, invited), "about to join the cluster of host8"},
		"moved after the bootstrap":        {factsWith(inCluster(1), ownSeed, moved, ownWrites), "--cluster name and empty data directories"},
		"moved, then written at level one": {factsWith(inCluster(1), ownSeed, moved, suspended, written), "restart it with --join host7"},
		"moved, in use":                    {factsWith(inCluster(1), ownSeed, moved, written), ""},
		"replica":                          {factsWith(func(f *Facts) { f.SuspendedMember = "host8" }, member("8")), "snakes status --server host8"},
		"contact after 60 s":               {factsWith(expectedAfter(60)), ""},
		"joined by a node":                 {factsWith(expectedAfter(2), joined), ""},
		"started with data":                {factsWith(expectedAfter(2), func(f *Facts) { f.BootstrappedAt = time.Time{} }), ""},
		"contact has ended":                {factsWith(expectedAfter(2), func(f *Facts) { f.Invitations = Invitations{} }), ""},
		"only dialed as a seed":            {factsWith(expectedAfter(2), invited, func(f *Facts) { f.Invitations.AsMemberBy = "" }), ""},
		"learner in that cluster":          {factsWith(expectedAfter(2), func(f *Facts) { f.IsMember = false }), ""},
	} {
		d := Decide(row.facts)
		if (d.Suspension == nil) != (row.want == "") || !strings.Contains(fmt.Sprint(d.Suspension), row.want) {
			t.Errorf("%s: got %v, want %q", name, d.Suspension, row.want)
		}
		if d.Suspension != nil && fmt.Sprint(d.Reason) != d.Suspension.Error() {
			t.Errorf("%s: got the reason %v, want the suspension", name, d.Reason)
		}
	}
}

func TestBootstrapOfAnExpectedNodeIsSuspendedFromTheStart(t *testing.T) {
	d := Decide(factsWith(ownSeed, aloneFor(5), func(f *Facts) { f.Invitations.AsMemberBy = "host8" }))
	if d.Action != Bootstrap || d.Suspension == nil {
		t.Errorf("got %+v, want a bootstrap with a suspension", d)
	}
}

func joined(f *Facts)      { f.WasJoined = true }
func withReplica(f *Facts) { f.HasReplicas = true }
