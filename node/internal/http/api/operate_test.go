package api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

func TestOperationsAnswerWhatWillHappenOrWhyNot(t *testing.T) {
	config, _ := fakes()
	var fails error
	var called []string
	operation := func(name string) func() error {
		return func() error {
			called = append(called, name)
			if fails != nil {
				return fmt.Errorf("wrapped: %w", fails)
			}
			return nil
		}
	}
	config.Operations = &fakeOperations{leave: operation("leave"), acceptLoss: operation("repair"), drain: operation("drain"), undrain: operation("undrain")}
	n := start(t, config)
	minority := errkind.Errorf(&replication.QuorumError{Op: "leave", Need: 2, Alive: 1, Known: 3, Written: replication.WrittenNo}, "One of three.")
	for _, row := range []struct {
		path   string
		fails  error
		status int
		code   string // of a problem, or empty
		called string
		text   string
	}{
		{"leave", nil, 202, "", "leave", `{"id":"` + idA + `","name":"node-a","detail":"Once the other members have its data`},
		{"leave", membership.ErrLastMember, 409, "conflict", "leave", "This is the only member"},
		{"leave", minority, 503, "quorum", "leave", `"detail":"One of three.",`},
		{"leave", minority, 503, "quorum", "leave", `"need":2,"alive":1,"known":3,"acks":0,"written":false}`},
		{"leave", errkind.Errorf(membership.ErrTooFewStay, "One of two."), 409, "conflict", "leave", `"detail":"One of two.",`},
		{"leave", membership.ErrNotMember, 409, "conflict", "leave", "Stop it, then forget it"},
		{"leave", replication.ErrNotReady, 503, "not-ready", "leave", ""},
		{"leave?force=1", nil, 400, "bad-parameter", "", ""},
		{"drain", nil, 202, "", "drain", `{"id":"` + idA + `","name":"node-a","detail":"This node now reports that it is not ready`},
		{"drain?now=1", nil, 400, "bad-parameter", "", ""},
		{"undrain", nil, 202, "", "undrain", "may use this node again"},
		{"undrain", errkind.ErrLeaving, 409, "conflict", "undrain", "To cancel that, stop the node"},
		{"undrain?w=1", nil, 400, "bad-parameter", "", ""},
		{"repair?accept-loss=1", nil, 202, "", "repair", `{"id":"` + idA + `","name":"node-a","detail":"This node continues without`},
		{"repair", nil, 400, "bad-parameter", "", "data that only other members had is lost"},
		{"repair?accept-loss=0", nil, 400, "bad-parameter", "", "?accept-loss=1"},
		{"repair?accept-loss", nil, 400, "bad-parameter", "", "?accept-loss=1"},
		{"repair?accept-loss=1", errkind.ErrSynced, 409, "conflict", "repair", "nothing to repair"},
		{"repair?accept-loss=1", replication.ErrNotReady, 503, "not-ready", "repair", ""},
	} {
		fails, called = row.fails, nil
		a := n.Request("POST", "/-/"+row.path, "")
		if a.StatusCode != row.status || !strings.Contains(a.Text, row.text) {
			t.Errorf("%s with %v: got %d %s, want %d with %s", row.path, row.fails, a.StatusCode, a.Text, row.status, row.text)
		}
		if row.code != "" && a.Code(t) != row.code {
			t.Errorf("%s with %v: got %s, want %s", row.path, row.fails, a.Text, row.code)
		}
		if got := strings.Join(called, " "); got != row.called {
			t.Errorf("%s: called %q, want %q", row.path, got, row.called)
		}
	}
}

func TestAdminRequestsForAnotherNodeAreRejected(t *testing.T) {
	config, _ := fakes()
	calls := 0
	count := func() error { calls++; return nil }
	config.Operations = &fakeOperations{leave: count, acceptLoss: count, drain: count, undrain: count}
	n := start(t, config)
	other, _ := config.Cluster.Snapshot().Member(idB)
	variables := strings.NewReplacer("{member}", idB, "{number}", "1", "{key}", "k")
	for _, route := range routes {
		if route.Role != token.Admin {
			continue
		}
		for id, want := range map[string]string{idB: "http://" + other.Address, "unknown": "knows no address"} {
			a := n.Request(route.Methods[0], variables.Replace(route.Path), "", wire.NodeIDHeader, id)
			if a.StatusCode != 421 || a.Code(t) != "wrong-node" || !strings.Contains(a.Text, want) || calls != 0 {
				t.Errorf("%s for %s: got %d %s and %d calls, want 421 with %q",
					route.Name, id, a.StatusCode, a.Text, calls, want)
			}
		}
	}
	if a := n.Request("POST", "/-/drain", "", wire.NodeIDHeader, idA); a.StatusCode != 202 || calls != 1 {
		t.Errorf("with its own id: got %d %s and %d calls, want 202 and one call", a.StatusCode, a.Text, calls)
	}
}
