package membership

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/protocol7/snakes/membership/roster"
)

// FuzzRosterUpdate sends a member whatever another node may send: by gossip, in a merged state, and as a
// message. The member must not panic, must continue to send what others accept, and must be able to
// load what it saved.
func FuzzRosterUpdate(f *testing.F) {
	seed := func(v any) {
		b, err := json.Marshal(v)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	other := info{Protocol: Protocol, Name: "node-6", Address: "127.0.0.1:9006", At: 3}
	grown, err := roster.New(nodeID("5")).With(roster.Change{Add: nodeID("6")})
	if err != nil {
		f.Fatal(err)
	}
	told := rosterUpdate{roster.Knowledge{Roster: grown, Learners: []string{nodeID("7")}}, encodeInfos(map[string]info{nodeID("6"): other})}
	seed(other)
	seed(told)
	seed(message{Update: &told})
	seed(message{Self: &other})
	seed(message{Agree: &roster.Message{From: told.Knowledge, Base: grown.Hash(), Ballot: roster.Ballot{Round: 1, Node: nodeID("6")}}})
	seed(message{Ping: true})
	f.Fuzz(func(t *testing.T, b []byte) {
		m, _ := alone(t, "127.0.0.1:9006") // which has not bootstrapped a cluster
		must(t, m.ledger.Join(roster.Roster{}, roster.New(nodeID("5"))))
		m.hears("6", info{}, time.Now())
		gossipDelegate{m}.handleNode(&memberlist.Node{Name: nodeID("6"), Meta: b}, true)
		gossipDelegate{m}.MergeRemoteState(b, false)
		_ = m.Merge(b) // whatever the result
		_, _ = m.HandleMessage(t.Context(), Hello{ID: nodeID("6"), Address: "127.0.0.1:9006", Origin: 6}, b)
		m.Snapshot()

		again, err := New(m.cfg)
		if err != nil {
			t.Fatalf("what it saved does not open: %v", err)
		}
		if err := again.Merge(m.State()); err != nil {
			t.Fatalf("others do not take what it tells: %v", err)
		}
	})
}
