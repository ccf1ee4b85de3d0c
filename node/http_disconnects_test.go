package node

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// The values of disconnectHeader select when an impatientCluster cancels the context of a request.
const (
	disconnectHeader = "Test-Disconnect"
	never            = ""
	beforeHandler    = "before" // as for a pipelined request whose client has left
	duringCreation   = "creation"
)

// impatientCluster is the first of two members that have database 9.
type impatientCluster struct {
	*running
	t *testing.T
}

func runImpatientCluster(t *testing.T) impatientCluster {
	cfg := Config{
		Name: "a", Data: t.TempDir(), Bind: loopback, AnyKeys: true,
		TokenFile: nodetest.SavedFile(t, "admin "+nodetest.AdminToken+"\n"), SecretFile: nodetest.SavedFile(t, nodetest.OldSecret),
	}
	n, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	n.http.mux.Guard = func(w *web.Response, r *http.Request) error {
		if when := r.Header.Get(disconnectHeader); when != never {
			ctx, cancel := context.WithCancel(r.Context())
			*r = *r.WithContext(ctx)
			go func() {
				defer cancel()
				for when == duringCreation && !n.databases.Store.HasHead(7) && ctx.Err() == nil {
					time.Sleep(100 * time.Microsecond)
				}
			}()
			if when == beforeHandler {
				<-ctx.Done()
			}
		}
		return n.checkRequest(w, r)
	}
	a := started(t, n)
	cfg.Name, cfg.Data, cfg.Join = "b", "", []string{a.Address()}
	run(t, cfg)
	nodetest.Await(t, "two synced members", func() bool {
		view := a.members.View()
		return view.Synced && len(view.Others) == 1 && view.Others[0].Synced && view.InForce(view.Others[0].ID)
	})
	a.createDatabase(t, head.Settings{})
	return impatientCluster{a, t}
}

// send sends an administrator's request, which is a target and an optional body. The status is 0 if the node
// aborts the response.
func (c impatientCluster) send(disconnect, method, request string) (status int, body string) {
	target, content, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+c.Address()+target, strings.NewReader(content))
	if err != nil {
		c.t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+nodetest.AdminToken)
	r.Header.Set(disconnectHeader, disconnect)
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(text)
}

// awaitSuccess repeats a request until it succeeds, and returns the body of the response.
func (c impatientCluster) awaitSuccess(method, request string) (body string) {
	c.t.Helper()
	nodetest.Await(c.t, "a response to "+method+" "+request, func() bool {
		var status int
		status, body = c.send(never, method, request)
		return status/100 == 2
	})
	return body
}

// validRequests returns requests that reach the handler of a route. They use the keys k and 9/k.
func validRequests(method, path string, role token.Role, backup string) (requests []string) {
	examples := map[string][]string{
		"PUT /-/databases/{number}":    {"/-/databases/7?atomic=true", "/-/databases/9?atomic=true&redeliver=true"},
		"DELETE /-/databases/{number}": {"/-/databases/7"},
		"POST /-/check/{number}":       {"/-/check/9?repair=1"},
		"POST /-/accept/{number}":      {"/-/accept/9"},
		"POST /-/tokens":               {"/-/tokens?name=cart"},
		"PUT /-/tokens":                {"/-/tokens?name=cart&max-size=1GiB"},
		"DELETE /-/tokens":             {"/-/tokens?name=cart"},
		"DELETE /-/members/{member}":   {"/-/members/b?force=1"},
		"PUT /-/log-level":             {"/-/log-level info"},
		"POST /-/restore":              {"/-/restore?tokens=1 " + backup},
		"POST /-/repair":               {"/-/repair?accept-loss=1"},
		"POST /-/publish":              {"/-/publish?channel=news x"},
		"GET /-/subscribe":             {"/-/subscribe?channel=news"},
		"POST /-/redis/{number}":       {`/-/redis/0 ["GET","$RAW"]`, `/-/redis/9 ["BLPOP","list",0]`},
	}[strings.Replace(method, http.MethodHead, http.MethodGet, 1)+" "+path]
	if examples == nil {
		examples = examplesFor(method, path, role)
	}
	for _, key := range []string{"k", "9/k"} {
		replacer := strings.NewReplacer("$PATH", key, "$KEY", key, "$NAME", key, "$RAW", key, "$PREFIX", key)
		for _, example := range examples {
			requests = append(requests, replacer.Replace(example))
		}
	}
	return slices.Compact(requests)
}

func TestEveryRouteSurvivesAClientThatHasDisconnected(t *testing.T) {
	t.Parallel()
	n := runImpatientCluster(t)
	store := func() {
		for _, key := range []string{"/k", "/9/k"} {
			n.awaitSuccess(http.MethodPut, key+" 1")
			if got := n.awaitSuccess(http.MethodGet, key); got != "1" {
				t.Errorf("GET %s: got %q, want 1", key, got)
			}
		}
	}
	backup := n.awaitSuccess(http.MethodGet, "/-/backup")
	store()
	var last []func() // the routes after which the node does not have to serve
	walk := func(path string, role token.Role, _ web.Handler, methods ...string) {
		for _, method := range methods {
			requests := validRequests(method, path, role, backup)
			if requests == nil {
				t.Errorf("add %s %s to routeExamples, or to routesWithoutInput", method, path)
			}
			abandon := func() {
				for _, request := range requests {
					switch status, body := n.send(beforeHandler, method, request); status {
					case http.StatusUnauthorized, http.StatusForbidden, http.StatusInternalServerError:
						t.Errorf("%s %.80q: got %d %.300s", method, request, status, body)
					}
				}
			}
			if method == http.MethodPost && (strings.HasSuffix(path, "/drain") || strings.HasSuffix(path, "/leave")) {
				last = append(last, abandon)
				continue
			}
			abandon()
			store()
		}
	}
	n.http.api.Routes(walk)
	n.http.page.Routes(walk)
	for _, abandon := range last {
		abandon()
	}
	if panics := n.crashes.Stats().Panics; panics > 0 {
		t.Errorf("the node has recovered from %d panics", panics)
	}
}

func TestDatabaseChangesFinishAfterADisconnect(t *testing.T) {
	t.Parallel()
	n := runImpatientCluster(t)
	catalogue := n.databases.Catalogue
	// A member of a busy machine can miss a deadline, so each request is repeated. Only a complete request succeeds.
	finish := func(method, request string, want admin.Info) {
		t.Helper()
		nodetest.Await(t, method+" "+request, func() bool {
			n.send(beforeHandler, method, request)
			got, err := catalogue.Info(t.Context(), 7)
			return err == nil && got == want
		})
	}
	markSuspect := func() {
		nodetest.Await(t, "the mark", func() bool { return n.databases.Recovery.MarkSuspect(t.Context(), 7) == nil })
	}
	ready := admin.Info{Number: 7, State: head.Ready}
	finish(http.MethodPut, "/-/databases/7?atomic=true", ready)
	markSuspect()
	finish(http.MethodPost, "/-/accept/7", ready)
	markSuspect()
	finish(http.MethodDelete, "/-/databases/7", admin.Info{Number: 7, State: head.Absent})
}

func TestADisconnectStopsARestoreButNotItsCreationOfADatabase(t *testing.T) {
	t.Parallel()
	n := runImpatientCluster(t)
	n.awaitSuccess(http.MethodPut, "/9/k 1")
	backup := n.awaitSuccess(http.MethodGet, "/-/backup?db=9")
	n.awaitSuccess(http.MethodDelete, "/9/k")

	nodetest.Await(t, "a creation", func() bool {
		n.send(duringCreation, http.MethodPost, "/-/restore?db=9&into=7&replace=1 "+backup)
		return n.databases.Store.HasHead(7)
	})
	nodetest.Await(t, "the state of the database", func() bool {
		info, err := n.databases.Catalogue.Info(t.Context(), 7)
		if info.State == head.Creating {
			t.Error("the restore has left its database in the middle of the creation")
		}
		return err == nil
	})

	if status, _ := n.send(beforeHandler, http.MethodPost, "/-/restore?db=9 "+backup); status == http.StatusOK {
		t.Error("the restore has continued after the disconnect")
	}
}
