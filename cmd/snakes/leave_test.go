package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

const leavingID = "0123456789abcdef0123456789abcdef"

// membersOf writes the member list of the node self in a cluster of two. leavingToo controls
// whether the leaving node is still listed.
func membersOf(w io.Writer, self string, leavingToo bool, other string) {
	leaving := ""
	if leavingToo {
		leaving = fmt.Sprintf(`{"id":%q,"name":"c","address":"127.0.0.1:1","state":"draining"},`, leavingID)
	}
	fmt.Fprintf(w, `{"cluster":"snakes","self":"c","self_id":%q,"known":2,"members":[%s{"id":"b","name":"b","address":%q}]}`, self, leaving, other)
}

// leavingNode starts a server that accepts the request to leave.
func leavingNode(t *testing.T, other string, left func()) string {
	return fake(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.Method + " " + r.URL.Path {
		case "GET /-/members":
			membersOf(w, leavingID, true, other)
		case "POST /-/leave":
			w.WriteHeader(http.StatusAccepted)
			fmt.Fprintf(w, `{"id":%q,"name":"c","detail":"It will."}`, leavingID)
			left()
		default:
			t.Errorf("got %s %s", r.Method, r.URL)
		}
	})
}

func TestLeaveWaitsUntilOthersCountTheNodeNoMore(t *testing.T) {
	t.Parallel()
	var told atomic.Bool
	var looks atomic.Int32
	other := fake(t, func(w http.ResponseWriter, r *http.Request) {
		membersOf(w, "b", !told.Load() || looks.Add(1) < 3, "")
	})
	node := leavingNode(t, strings.TrimPrefix(other, "http://"), func() { told.Store(true) })
	want := "c is leaving. It will.\nc has left; the cluster has 2 members\n"
	if got := runHere(t.Context(), nil, "leave", "--yes", "--server", node); got != (result{0, "", want}) {
		t.Errorf("got %+v, want exit code 0 and %q", got, want)
	}
	if looks.Load() < 3 {
		t.Errorf("it ended after %d looks, while the node was a member", looks.Load())
	}
	got := runHere(t.Context(), nil, "leave", "--yes", "--server", node, "-o", "json")
	if got.code != 0 || !strings.HasPrefix(got.stdout, `{"id":"`+leavingID) {
		t.Errorf("with -o json: got %+v, want exit code 0 and the node's answer", got)
	}
}

func TestLeaveSaysWhenItIsNotDone(t *testing.T) {
	t.Parallel()
	refuses := fake(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			membersOf(w, leavingID, true, "")
			return
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusConflict)
		fmt.Fprint(w, `{"type":"urn:snakes:error:conflict","title":"Last member","detail":"Alone.","node":"a","request_id":"r"}`)
	})
	if got := runHere(t.Context(), nil, "leave", "--yes", "--server", refuses); got.code != 1 || !strings.Contains(got.stderr, "last member: Alone.") {
		t.Errorf("refused: got %+v, want exit code 1 and why", got)
	}

	ctx, cancel := context.WithCancel(t.Context())
	other := fake(t, func(w http.ResponseWriter, r *http.Request) { membersOf(w, "b", true, r.Host) })
	node := leavingNode(t, strings.TrimPrefix(other, "http://"), cancel)
	if got := runHere(ctx, nil, "leave", "--yes", "--server", node); got.code != 130 {
		t.Errorf("interrupted: got %+v, want exit code 130", got)
	}

	for _, row := range []struct {
		name, node, other, want string
	}{
		{"given up", `"known":3,"stays":"Too few.","members":[{"id":"` + leavingID + `","state":"alive"}]`, other, "c did not leave and accepts writes again: Too few."},
		{"restarted", `"known":3,"members":[{"id":"` + leavingID + `","state":"alive"}]`, other, "c did not leave: it was restarted"},
		{"still a member", "", other, "is still a member; start it, or forget it: snakes forget " + leavingID + " --server " + other},
		{"nobody to ask", "", "http://127.0.0.1:1", "no server responded"},
	} {
		node := "http://127.0.0.1:1"
		if row.node != "" {
			node = fake(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, `{"self_id":%q,%s}`, leavingID, row.node) })
		}
		r := newRemoteCommands(program{getenv: func(string) string { return "" }, stderr: new(bytes.Buffer)})
		r.timeout = time.Second
		d := departure{
			remoteCommands: r, leaving: client.Accepted{ID: leavingID, Name: "c"}, node: clientOf(t, node), others: clientOf(t, row.other),
			silenceLimit: 300 * time.Millisecond, startLimit: 300 * time.Millisecond,
		}
		if err := d.await(t.Context()); err == nil || !strings.Contains(err.Error(), row.want) {
			t.Errorf("%s: got %v, want %q", row.name, err, row.want)
		}
	}
}

func clientOf(t *testing.T, server string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Servers: []string{server}})
	cluster.Must(t, err)
	t.Cleanup(c.Close)
	return c
}

func TestForgetNamesWhatItWillDoAndDoesItByID(t *testing.T) {
	const lost, learner = "cccccccccccccccccccccccccccccccc", "dddddddddddddddddddddddddddddddd"
	var asked []string
	url := fake(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			fmt.Fprintf(w, `{"cluster":"snakes","self":"a","known":2,"members":[{"id":"i","name":"a","state":"alive"},`+
				`{"id":%q,"name":"c","address":"127.0.0.1:3","state":"failed"},{"id":%q,"name":"d","address":"127.0.0.1:4","state":"failed","learner":true},`+
				`{"id":"t1","name":"twin"},{"id":"t2","name":"twin"}]}`, lost, learner)
			return
		}
		asked = append(asked, r.Method+" "+r.RequestURI)
		w.WriteHeader(http.StatusNoContent)
	})
	const member = "This permanently removes c at 127.0.0.1:3 (failed) from cluster snakes.\nThe cluster has 2 members and will have 1.\n"
	for _, row := range []struct {
		args           string
		code           int
		asked, printed string
	}{
		{"c", 2, "", "snakes: " + member + "Pass --yes to confirm.\n"},
		{"c --force", 2, "", "snakes: " + member + "--force does not require a majority. If other members are still running, the cluster may split in two.\nPass --yes to confirm.\n"},
		{"d", 2, "", "snakes: This permanently removes d at 127.0.0.1:4 (failed) from cluster snakes.\nThe cluster has 2 members.\nPass --yes to confirm.\n"},
		{"c --yes", 0, "DELETE /-/members/" + lost, "c was forgotten\n"},
		{"--yes " + lost, 0, "DELETE /-/members/" + lost, "c was forgotten\n"},
		{"c --yes --force", 0, "DELETE /-/members/" + lost + "?force=1", "c was forgotten\n"},
		{"nobody --yes", 1, "", "snakes: forget \"nobody\": no member has this name or id; 'snakes members' lists them\n"},
		{"twin --yes", 1, "", "snakes: forget \"twin\": several members have this name: t1, t2; specify one by its id\n"},
	} {
		asked = nil
		got := runHere(t.Context(), nil, append([]string{"forget", "--server", url}, strings.Fields(row.args)...)...)
		if want := (result{row.code, "", row.printed}); got != want || strings.Join(asked, ", ") != row.asked {
			t.Errorf("forget %s: got %+v and requests %q, want %+v and %q", row.args, got, asked, want, row.asked)
		}
	}
}

func TestAdviceOfNodesIsGivenInFlags(t *testing.T) {
	url := fake(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprint(w, `{"type":"urn:snakes:error:quorum","title":"Quorum","detail":"Ask with ?w=2, ?r=quorum or ?force=1.","node":"a","request_id":"r"}`)
	})
	want := "snakes: get \"k\": quorum: Ask with -w 2, -r quorum or --force. (node a, request r)\n"
	if got := runHere(t.Context(), nil, "get", "k", "--server", url); got != (result{4, "", want}) {
		t.Errorf("got %+v, want exit code 4 and %q", got, want)
	}
}

// A load balancer no longer routes to a leaving node, which must not be mistaken for an exit.
func TestLeaveFollowsTheNodeThroughAGateway(t *testing.T) {
	t.Parallel()
	gateway := fake(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("address") == "127.0.0.1:1" {
			fmt.Fprintf(w, `{"self_id":%q,"stays":"Too few."}`, leavingID)
			return
		}
		membersOf(w, "b", true, "")
	})
	r := newRemoteCommands(program{getenv: func(string) string { return "" }, stderr: new(bytes.Buffer)})
	d := departure{remoteCommands: r, leaving: client.Accepted{ID: leavingID, Name: "c"}, node: clientOf(t, gateway)}
	if err := d.await(t.Context()); err == nil || !strings.Contains(err.Error(), "c did not leave") {
		t.Errorf("got %v, want the reason why c stays", err)
	}
}
