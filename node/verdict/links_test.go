package verdict

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/node/client"
)

// A broken link is written as source, target and cause, such as "a>c silent".
func withTroubles(all []client.View, troubles ...string) []client.View {
	at := func(name string) client.LinkProblem {
		i := int(name[0] - 'a')
		return client.LinkProblem{ID: all[i].ID, Name: name, Address: addressOf(i)}
	}
	for _, line := range troubles {
		who, cause, _ := strings.Cut(line, " ")
		from, to, _ := strings.Cut(who, ">")
		for _, end := range []struct{ by, of string }{{from, to}, {to, from}} { // both nodes report it, unless they do not respond
			m := &all[end.by[0]-'a'].Members
			t := at(end.of)
			if end.by == from {
				t.Cause = client.Cause(cause)
			} else {
				t.Back = client.Cause(cause)
			}
			m.Troubles = append(m.Troubles, t)
		}
	}
	return all
}

func TestVerdictNamesWhyNodesDoNotReachEachOther(t *testing.T) {
	const closed = "connections time out, so a firewall is dropping packets, the address is wrong, or the machine is off"
	const tunnel = "small packets arrive but full-size packets are lost, which indicates an MTU problem such as a tunnel"
	for _, row := range []struct {
		name     string
		picture  []string
		troubles []string
		want     []string // as told
		command  string   // of the first problem
	}{
		{
			"a learner behind a firewall",
			[]string{"a:++l|w", "b:++l|w", "c:++l|w"},
			[]string{"a>c silent", "b>c silent"},
			[]string{
				"DEGRADED: a and b cannot reach c at 10.0.0.3:9000: " + closed + ". Reads and writes continue. They stop if one of the members fails.",
			},
			"curl -sS -m 5 http://10.0.0.3:9000/-/healthy",
		},
		{
			"a tunnel to one that joins",
			[]string{"a:++j|w", "b:++j|w", "c:  j|"},
			[]string{"a>c large-packets", "c>a large-packets", "b>c large-packets", "c>b large-packets"},
			[]string{
				"DEGRADED: a and b cannot reach c at 10.0.0.3:9000: " + tunnel + ". Reads and writes continue. They stop if one of the members fails.",
			},
			"ping -c 3 -M do -s 1472 10.0.0.3",
		},
		{
			"one that sends no packets out",
			[]string{"a:+++|w", "b:+++|w", "c:+++|w"},
			[]string{"c>a udp", "c>b udp"},
			[]string{
				"DEGRADED: c cannot reach a and b: TCP works but UDP does not, so the node may be marked as failed. Reads and writes continue. They continue if 1 of the members fails.",
			},
			"nft list ruleset",
		},
		{
			"one that is dead, which takes no firewall",
			[]string{"a:++-|w", "b:++-|w", "c"},
			[]string{"a>c refused", "b>c refused"},
			[]string{
				"DEGRADED: c failed at " + since + ". Reads and writes continue. They stop if one more fails.",
			},
			"snakes status --wait alive=3 --timeout 10m --server http://10.0.0.1:9000",
		},
		{
			"one that was started with another secret",
			[]string{"a:++-|w", "b:++-|w", "c"},
			[]string{"a>c secret", "b>c secret"},
			[]string{
				"DEGRADED: c failed at " + since + ", but it is running. The nodes do not share a cluster secret. Reads and writes continue. They stop if one more fails.",
			},
			"snakes events",
		},
		{
			"a machine without a network",
			[]string{"a:+--|", "b", "c"},
			[]string{"a>b no-network", "a>c no-network"},
			[]string{
				"NO WRITES: Reads and writes fail: 1 of 3 members is alive, but a quorum is 2. a cannot reach b and c: its own machine has no network connection or no route to that address.",
			},
			"ip -brief address",
		},
		{
			"a machine whose switch does not work yet",
			[]string{"a:+--|", "b", "c"},
			[]string{"a>b silent", "a>c silent"},
			[]string{
				"NO WRITES: Reads and writes fail: 1 of 3 members is alive, but a quorum is 2. a cannot reach b and c: " + closed + ".",
			},
			"curl -sS -m 5 http://10.0.0.2:9000/-/healthy",
		},
		{
			"what a later release tells",
			[]string{"a:+++|w", "b:+++|w", "c:+++|w"},
			[]string{"a>b mood"},
			[]string{
				"DEGRADED: a cannot reach b at 10.0.0.2:9000: it does not respond as expected. Reads and writes continue. They continue if 1 of the members fails.",
			},
			"snakes events --server http://10.0.0.2:9000",
		},
	} {
		all := withTroubles(views(row.picture...), row.troubles...)
		got := Of(all, now)
		if diff := cmp.Diff(row.want, told(got)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", row.name, diff)
		}
		if len(got.Problems) > 0 && got.Problems[0].Command != row.command {
			t.Errorf("%s: got the command %s, want %s", row.name, got.Problems[0].Command, row.command)
		}
		checkInvariants(t, row.name, got)
		slices.Reverse(all)
		if diff := cmp.Diff(told(got), told(Of(all, now))); diff != "" {
			t.Errorf("%s, asked in another order (-one +other):\n%s", row.name, diff)
		}
	}
}

func TestVerdictSaysWhichNodesDoNotReachEachOtherWhereNamesAreEqual(t *testing.T) {
	all := views("a:+++|w", "b:+++|w", "c:+++|w")
	for i := range all {
		for j := range all {
			all[i].Members.Members[j].Name = "pi"
		}
	}
	all = withTroubles(all, "c>a udp", "c>b udp")
	want := "pi at 10.0.0.3:9000 cannot reach pi at 10.0.0.1:9000 and pi at 10.0.0.2:9000: TCP works"
	if got := Of(all, now).Problems; len(got) != 1 || !strings.HasPrefix(got[0].What, want) {
		t.Errorf("got %+v, want %q", got, want)
	}
}

func TestEachCauseHasARemedy(t *testing.T) {
	to := client.LinkProblem{ID: "1", Name: "c", Address: "[2001:db8::1]:9000", Source: "192.0.2.7"}
	for cause, r := range remedies {
		why, do := r.describe(to, "a", "http://[2001:db8::1]:9000")
		if strings.ContainsAny(why+do.Do+do.Command, "{}") || !strings.Contains(why, "192.0.2.7") || do.Do == "" || do.Command == "" {
			t.Errorf("%s: got %q, %+v", cause, why, do)
		}
	}
}

// A replacement has the name and the address of the node that it replaces, which the members still know for some seconds.
func TestVerdictDoesNotTakeAReplacementForTheNodeThatItReplaces(t *testing.T) {
	all := withTroubles(views("a:+++?|w", "b:+++?|w", "c:+++?|w", "d"), "a>d other-node", "b>d other-node", "c>d other-node")
	for i := range all {
		for k := range all[i].Members.Members {
			if m := &all[i].Members.Members[k]; m.Name == "d" {
				m.Name, m.Address = "c", addressOf(2)
			}
		}
		for k := range all[i].Members.Troubles {
			all[i].Members.Troubles[k].Name, all[i].Members.Troubles[k].Address = "c", addressOf(2)
		}
	}
	for _, p := range Of(all, now).Problems {
		if strings.Contains(p.What, "a different node responds at that address") {
			t.Errorf("got %q", p.What)
		}
	}
}
