package verdict

import (
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

func TestAWaitingNodeReportsTheReasonAndTheOverride(t *testing.T) {
	all := views("a:j|")
	m := &all[0].Members
	m.Known = 1
	m.Alive = 1
	m.BootstrapWaiting = true
	m.Unready = []client.Unready{{Check: "joined", Why: "--join-only is set"}}
	v := Of(all, now)
	p := v.Problems[0]
	if v.Word != NoWrites || p.Code != CodeBootstrapWaiting || !strings.Contains(v.Sentence, "--join-only is set") {
		t.Fatalf("got %+v, want NO WRITES because the node is waiting", v)
	}
	if p.LastResort == nil || !strings.Contains(p.LastResort.Do, "without --join") {
		t.Errorf("got the last resort %+v, want the override", p.LastResort)
	}
}

func TestTwoClustersAreAFailureAlthoughAllMembersAreAlive(t *testing.T) {
	all := views("a:+++|w", "b:+++|w", "c:+++|w")
	all[1].Members.ForeignNodes = []string{"10.0.0.8:9000", "10.0.0.9:9000"}
	all[2].Members.ForeignNodes = []string{"10.0.0.9:9000"}
	v := Of(all, now)
	const want = "Two clusters are named snakes, and they do not share data: " +
		"b and c have met the other cluster at 10.0.0.8:9000 and 10.0.0.9:9000."
	if v.Word != Split || v.Severity != SeverityFailure || v.Sentence != want || v.Problems[0].Code != CodeTwoClusters {
		t.Errorf("got %+v, want SPLIT: %s", v, want)
	}
}

func TestASingleNodeThatStaysOutHasOneProblem(t *testing.T) {
	all := views("a:+|")
	all[0].Members.Unready = []client.Unready{
		{Check: "joined", Why: "it would drop keys"},
		{Check: "default write level reachable", Why: "This node cannot join its cluster: it would drop keys."},
	}
	if v := Of(all, now); v.Serves != Nothing || len(v.Problems) != 1 || v.Problems[0].Code != CodeNotJoined {
		t.Errorf("got %+v, want only the reason why it has not joined", v)
	}
}

func TestASuspendedNodeHasOneProblem(t *testing.T) {
	all := views("a:+|")
	all[0].Members.ForeignNodes = []string{"10.0.0.2:9000"}
	all[0].Members.Unready = []client.Unready{
		{Check: "joined", Why: "restart it with --join"},
		{Check: "default write level reachable", Why: SuspensionPrefix + "restart it with --join."},
	}
	v := Of(all, now)
	if v.Serves != Nothing || len(v.Problems) != 1 || v.Problems[0].Code != CodeMistakenBootstrap {
		t.Errorf("got %+v, want only the mistaken bootstrap", v)
	}
}

func TestAForeignNodeAtAMembersAddressIsAdvisedToJoin(t *testing.T) {
	all := views("a:", "b:-++|w", "c:-++|w")
	all[1].Members.ForeignNodes = []string{addressOf(0)}
	const want = "If that node is a and has lost its data, restart it with --join 10.0.0.2:9000."
	if p := Of(all, now).Problems[0]; p.Code != CodeTwoClusters || !strings.HasPrefix(p.Do, want) {
		t.Errorf("got %+v, want the advice %q", p, want)
	}
}

func TestALearnerIsAdvisedToReplaceTheLostFounder(t *testing.T) {
	const forget = "snakes forget a --force --server http://10.0.0.2:9000"
	for isSynced, want := range map[bool]string{
		true:  forget,
		false: "snakes recover --accept-loss --server http://10.0.0.2:9000 && " + forget,
	} {
		all := views("a:", "b:-ll|", "c:-ll|")
		all[1].Members.Members[1].Synced = isSynced
		if p := Of(all, now).Problems[0]; p.LastResort == nil || p.LastResort.Command != want {
			t.Errorf("synced %t: got %+v, want the command %q", isSynced, p.LastResort, want)
		}
	}
}

func TestLearnersWithoutMembersAreToldHowToGetANewCluster(t *testing.T) {
	for picture, want := range map[string]bool{"---l|": true, "+--l|": false} {
		p := Of(views("a", "b", "c", "d:"+picture), now).Problems[0]
		if got := strings.Contains(p.What, "If you wanted a new cluster"); p.Code != CodeNoQuorum || got != want {
			t.Errorf("%s: got %+v, want the advice: %t", picture, p, want)
		}
	}
}

func TestInvitationIsReportedWithoutAQuorum(t *testing.T) {
	for picture, want := range map[string]bool{"---l|": true, "++-l|w": false} {
		all := views("a", "b", "c", "d:"+picture)
		all[3].Members.InvitedBy = addressOf(1)
		got := slices.ContainsFunc(Of(all, now).Problems, func(p Problem) bool {
			return p.Code == CodeInvitedWithoutQuorum && strings.Contains(p.What, addressOf(1)) &&
				strings.Contains(p.Do, "new cluster")
		})
		if got != want {
			t.Errorf("%s: got the problem %t, want %t", picture, got, want)
		}
	}
}
