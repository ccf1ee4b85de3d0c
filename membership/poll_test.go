package membership

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/membership/internal/formation"
	"github.com/protocol7/snakes/membership/roster"
)

// voters is a Link to nodes whose ids repeat the last digit of their addresses.
type voters func(id string) (response string, err error)

func (v voters) Send(_ context.Context, id, _ string, _ []byte) ([]byte, error) {
	response, err := v(id)
	return []byte(response), err
}

func (voters) Identify(_ context.Context, address string) (string, error) {
	return nodeID(address[len(address)-1:]), nil
}

// Gossip shows enough empty nodes in each case, so that only the responses of the seed decide.
func TestFounderPollsItsSeedsBeforeItBootstraps(t *testing.T) {
	const empty = `"news":{"knowledge":{}}`
	member := fmt.Sprintf(`{"news":{"knowledge":{"roster":{"cluster":%q,"added":[%q]}}}}`, roster.New(nodeID("8")).Cluster, nodeID("8"))
	for name, c := range map[string]struct {
		seed     string // the last digit of its id
		response string
		err      error
		pause    time.Duration
		want     string // part of the reason for waiting, or "" to bootstrap
	}{
		"consent":        {seed: "8", response: `{` + empty + `,"vote":{}}`},
		"same size":      {seed: "8", response: `{` + empty + `,"vote":{},"sizing":{"size":3}}`},
		"member":         {seed: "8", response: member, want: "it belongs to a cluster"},
		"larger size":    {seed: "8", response: `{` + empty + `,"sizing":{"size":5}}`, want: "only 4 of the 5"},
		"expects more":   {seed: "8", response: `{` + empty + `,"vote":{"expect":5}}`, want: "only 4 of the 5"},
		"objection":      {seed: "8", response: `{` + empty + `,"vote":{"objection":"no"}}`, want: "9008: no"},
		"just failed":    {seed: "8", err: errors.New("refused"), want: "no response"},
		"lower id":       {seed: "4", response: `{` + empty + `}`, want: "another node is to bootstrap"},
		"paused founder": {seed: "8", response: `{` + empty + `}`, pause: time.Minute, want: "out of date"},
	} {
		synctest.Test(t, func(t *testing.T) {
			seed := "127.0.0.1:900" + c.seed
			m, _ := alone(t, seed)
			m.cfg.ClusterSize = 3
			m.cfg.Link = voters(func(id string) (string, error) {
				if id != nodeID(c.seed) {
					return `{` + empty + `}`, nil
				}
				time.Sleep(c.pause)
				return c.response, c.err
			})
			for _, digit := range []string{"6", "7"} {
				m.hears(digit, info{Discovering: true}, time.Now().Add(-time.Hour))
			}
			m.joiner.round.Store(new(formation.Round))
			m.joiner.pollIfNeeded(t.Context(), []netip.AddrPort{netip.MustParseAddrPort(seed)})
			err := m.JoinProblem()
			if m.Snapshot().Joined() != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%s: bootstrapped: %t, error: %v; want the reason %q", name, m.Snapshot().Joined(), err, c.want)
			}
		})
	}
}

func TestWaitForFoundersSurvivesARestart(t *testing.T) {
	for name, test := range map[string]struct {
		before func(*Membership)
		want   int
	}{
		"with seeds":    {func(m *Membership) { m.joiner.forgetFounders() }, 1},
		"without seeds": {func(m *Membership) { m.cfg.Seeds = nil }, 0},
		"formed and shrunk": {func(m *Membership) {
			addMembers(t, m, "6")
			m.joiner.forgetFounders()
			must(t, m.ledger.Force(roster.Change{Remove: nodeID("6")}))
		}, 0},
	} {
		m, _ := alone(t, "127.0.0.1:9006")
		must(t, m.joiner.bootstrap(formation.Decision{Founders: 3}))
		test.before(m)
		restarted, err := New(m.cfg)
		must(t, err)
		if got := restarted.Snapshot().Awaited; got != test.want {
			t.Errorf("%s: awaits %d members, want %d", name, got, test.want)
		}
	}
}
