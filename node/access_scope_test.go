package node

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// canary is in the value of every foreign key, and in the names of those that no request mentions. It
// must never appear in a response to a restricted token.
const canary = "CANARY"

var (
	// foreignKeys are outside all scopes. They include neighbours of the scopes and escaped keys.
	foreignKeys = []string{"10/k", "2/k", "1", "1k", "config/web", "config/webx/k", "config/k", "2/a%20%C3%B6", "1%252Fk"}
	// foreignPrefixes select foreign keys. Some of them also select a scope.
	foreignPrefixes = []string{"", "1", "10/", "2/", "c", "config/", "config/web", "config/webx/"}
)

// sharedNode is a node that several applications share.
type sharedNode struct {
	*running
	tokenFile string
}

func runShared(t testing.TB, tokens string) *sharedNode {
	t.Helper()
	file := nodetest.SavedFile(t, tokens)
	return &sharedNode{run(t, Config{TokenFile: file, SecretFile: nodetest.SavedFile(t, nodetest.OldSecret), Bind: loopback, AnyKeys: true}), file}
}

// put stores a value without a token.
func (n *sharedNode) put(t testing.TB, key, value string) replication.Receipt {
	t.Helper()
	var backend access.Backend = n.replication // unlike the router, it works before the node is ready
	if number := head.NumberOf(key); number != head.None && n.databases.Store.HasHead(number) {
		backend = n.router
	}
	receipt, err := backend.Write(t.Context(), replication.Write{Key: key, Value: []byte(value), ContentType: web.PlainText})
	if err != nil {
		t.Fatal(err)
	}
	return receipt
}

// putConflicting stores a value together with a conflicting one.
func (n *sharedNode) putConflicting(t testing.TB, key, value string) {
	t.Helper()
	loser := replication.Record{Key: key, Value: []byte(value), ContentType: web.PlainText, Version: n.put(t, key, value).Version}
	n.put(t, key, value)
	if err := n.replication.Replica.StoreConflictRecords([]replication.Record{replication.ConflictValue{Record: loser}.AsRecord()}); err != nil {
		t.Fatal(err)
	}
}

// plantCanaries stores the foreign keys, and mentions one in conflicts and events.
func (n *sharedNode) plantCanaries(t testing.TB) {
	t.Helper()
	for _, key := range foreignKeys {
		n.putConflicting(t, key, canary)
		n.putConflicting(t, key+canary, canary)
	}
	n.events.Add("replication", hclog.Warn, "node rejected a write", []any{"key", "2/k" + canary, "error", errors.New("put 2/k" + canary)})
}

// plantDatabaseCanaries is plantCanaries for Redis clients. The foreign keys are also names in database 0.
func (n *sharedNode) plantDatabaseCanaries(t testing.TB) {
	t.Helper()
	n.plantCanaries(t)
	for _, key := range foreignKeys {
		n.put(t, "0/"+key, canary)
		n.put(t, "0/"+key+canary, canary)
	}
	for _, number := range []string{"0", "2", "10"} {
		c := n.DialAs(t, nodetest.AdminToken)
		c.Want("select "+number, "+OK")
		nodetest.Await(t, "the conversion of database "+number, func() bool { return strings.HasPrefix(c.Do("dbsize"), ":") })
	}
	n.awaitWriteBacks(t)
}

// awaitWriteBacks waits until the records show all commits.
func (n *sharedNode) awaitWriteBacks(t testing.TB) {
	t.Helper()
	for _, number := range n.databases.Store.Local() {
		if err := n.databases.Engine.WriteBackAll(t.Context(), number); err != nil {
			t.Fatal(err)
		}
	}
}

// foreignState returns the version of each record outside a scope, including conflicting values.
func (n *sharedNode) foreignState(t testing.TB, grant token.Grant) map[string]version.Version {
	t.Helper()
	state := make(map[string]version.Version)
	for _, prefix := range []string{"", replication.InternalPrefix + "lost/"} {
		stretch, err := n.store.Range(replication.Span{Prefix: prefix, Limit: replication.MaxSpan})
		if err != nil || stretch.More {
			t.Fatalf("got %d records, %v", len(stretch.Entries), err)
		}
		for _, e := range stretch.Entries {
			if !grant.Reaches(strings.TrimPrefix(e.Key, replication.InternalPrefix+"lost/")) {
				state[e.Key] = e.Version
			}
		}
	}
	return state
}

// forEachRestrictedToken calls walk with each restricted token, on a node with canaries. walk calls
// check with every response, which fails the test if it has a canary or a foreign record has changed.
func forEachRestrictedToken(
	t *testing.T, tokens string, plant func(*sharedNode, testing.TB),
	walk func(t *testing.T, n *sharedNode, text string, check func(request, response string)),
) {
	for _, text := range []string{nodetest.ShopToken, nodetest.WebToken, nodetest.MonitorToken} {
		t.Run(text, func(t *testing.T) {
			t.Parallel()
			n := runShared(t, tokens)
			plant(n, t)
			grant := n.credentials.Tokens.Load().Lookup(text)
			before := n.foreignState(t, grant)
			walk(t, n, text, func(request, response string) {
				t.Helper()
				if at := strings.Index(response, canary); at >= 0 {
					t.Errorf("%s reveals a foreign key or value: %s", request, response[max(0, at-200):min(len(response), at+50)])
				}
				if after := n.foreignState(t, grant); !maps.Equal(before, after) {
					t.Errorf("%s changed a foreign key", request)
					before = after
				}
			})
			n.awaitWriteBacks(t)
			if !maps.Equal(before, n.foreignState(t, grant)) {
				t.Error("one of the last requests changed a foreign key")
			}
		})
	}
}

// An example is a request target, optionally followed by a space and a body. These words in it are
// replaced by each foreign key or prefix:
//
//	$PATH    the key in each spelling that a path can have
//	$KEY     the key, escaped for a query or form
//	$NAME    the key's name, escaped for a query
//	$RAW     the key
//	$PREFIX  a prefix, escaped for a query
//
// A request with $PATH, $KEY or $NAME must be rejected with 403, except by the web UI.
var routeExamples = map[string][]string{
	"GET /{key}":    {"/$PATH", "/$PATH?r=one", "/$PATH?wait=1s"},
	"PUT /{key}":    {"/$PATH x", "/$PATH?ttl=1h x", "/$PATH?ttl=1h&value=keep", "/$PATH?ID=a x", "/new$PATH x"},
	"POST /{key}":   {"/$PATH?add=1", "/new$PATH?add=1", "/$PATH?ID=a {}"},
	"DELETE /{key}": {"/$PATH"},
	"LOCK /{key}":   {`/$PATH {"ID":"a"}`},
	"UNLOCK /{key}": {"/$PATH"},

	"GET /-/value":    {"/-/value?key=$KEY", "/-/value?name=$NAME"},
	"PUT /-/value":    {"/-/value?key=$KEY x", "/-/value?name=$NAME x"},
	"POST /-/value":   {"/-/value?add=1&key=new$KEY", "/-/value?add=1&name=new$NAME"},
	"DELETE /-/value": {"/-/value?key=$KEY", "/-/value?name=$NAME"},

	"GET /-/keys": {
		"/-/keys?values=1&prefix=$PREFIX", "/-/keys?name-prefix=$PREFIX", "/-/keys?limit=1&after=$PREFIX",
		"/-/keys?values=1&delimiter=/&prefix=$PREFIX", "/-/keys?delimiter=Y&prefix=$PREFIX",
	},
	"DELETE /-/keys": {"/-/keys?prefix=$PREFIX", "/-/keys?name-prefix=$PREFIX", "/-/keys?all=1", "/-/keys?all=1&limit=1"},
	"POST /-/batch": {
		`/-/batch [{"get":"$RAW"},{"get":"","name":"$RAW"}]`, `/-/batch [{"put":"$RAW","value":"x"},{"put":"$RAW","ttl":"1h"}]`,
		`/-/batch [{"delete":"$RAW"},{"delete":"","name":"$RAW"}]`,
	},
	"GET /-/watch":           {"/-/watch?values=1&prefix=$PREFIX", "/-/watch?name-prefix=$PREFIX", "/-/watch?values=1&key=$KEY", "/-/watch?values=1&name=$NAME"},
	"GET /-/conflicts":       {"/-/conflicts", "/-/conflicts?limit=1", "/-/conflicts?limit=1&after=$PREFIX"},
	"GET /-/conflicts/{key}": {"/-/conflicts/$PATH"},
	"GET /-/inspect/{key}":   {"/-/inspect/$PATH"},

	"GET /-/locks/{key}":    {"/-/locks/$PATH"},
	"POST /-/locks/{key}":   {"/-/locks/$PATH", "/-/locks/new$PATH?wait=1s"},
	"PUT /-/locks/{key}":    {"/-/locks/$PATH?holder=01234567890123456789"},
	"DELETE /-/locks/{key}": {"/-/locks/$PATH?holder=01234567890123456789"},

	"GET /-/lock":    {"/-/lock?key=$KEY", "/-/lock?name=$NAME"},
	"POST /-/lock":   {"/-/lock?key=$KEY", "/-/lock?name=new$NAME"},
	"PUT /-/lock":    {"/-/lock?key=$KEY&holder=01234567890123456789"},
	"DELETE /-/lock": {"/-/lock?key=$KEY&holder=01234567890123456789"},

	"POST /-/redis/{number}": {`/-/redis/10 ["MGET","k","$RAW"]`, `/-/redis/0 ["SET","$RAW","x"]`, `/-/redis/2 ["FLUSHDB"]`},
	"POST /-/redis/{number}/pipeline": {
		`/-/redis/0/pipeline [["GET","$RAW"],["KEYS","*"]]`, `/-/redis/1/pipeline [["SELECT",10],["GET","k"],["FLUSHALL"]]`,
	},
	"POST /-/redis/{number}/multi-exec": {`/-/redis/10/multi-exec [["GET","k"]]`},

	"GET /-/databases": {"/-/databases"},
	"GET /-/members":   {"/-/members", "/-/members?format=text"},
	"GET /-/events":    {"/-/events?follow=0"},

	"GET /-/ui":         {"/-/ui?key=$KEY"},
	"GET /-/ui/":        {"/-/ui/", "/-/ui/?key=$KEY"},
	"GET /-/ui/keys":    {"/-/ui/keys?prefix=$PREFIX", "/-/ui/keys?flat=1&after=$PREFIX", "/-/ui/keys?db=10&prefix=$PREFIX"},
	"GET /-/ui/file":    {"/-/ui/file?key=$KEY"},
	"GET /-/ui/value":   {"/-/ui/value?key=$KEY"},
	"POST /-/ui/value":  {"/-/ui/value key=$KEY&text=x&etag=*", "/-/ui/value key=new$KEY&text=x&new=1"},
	"GET /-/ui/delete":  {"/-/ui/delete?key=$KEY"},
	"POST /-/ui/delete": {"/-/ui/delete key=$KEY&etag=*"},
	"GET /-/ui/new":     {"/-/ui/new?prefix=2/"},
	"GET /-/ui/{asset}": {"/-/ui/page.css"},
}

// routesWithoutInput take no key or prefix, so they are requested as they are.
var routesWithoutInput = strings.Fields(`/ /-/ /-/openapi.json /-/healthy /-/ready /-/metrics /-/digest /-/hot-keys /-/log-level
	/-/publish /-/subscribe /-/ui/live /-/ui/events /-/ui/databases /-/ui/clients /-/ui/drain /-/ui/undrain /-/ui/leave /-/ui/forget /-/ui/recover`)

// examplesFor returns the requests that exercise a route, or nil if the route is unknown.
func examplesFor(method, path string, role token.Role) []string {
	switch {
	case role == token.Admin, path == "/-/backup", slices.Contains(routesWithoutInput, path):
		return []string{path}
	case method == http.MethodHead:
		method = http.MethodGet
	case path == "/-/value" && strings.HasSuffix(method, "LOCK"):
		return []string{`/-/value?key=$KEY {"ID":"a"}`}
	}
	return routeExamples[method+" "+path]
}

// expand returns the requests for an example, and whether each of them names a foreign key.
func expand(example string) (requests []string, namesKey bool) {
	keys := foreignKeys
	if strings.HasPrefix(example, "/-/ui") {
		keys = keys[:2] // pages are slow to render, and use the routes above
	}
	for _, key := range keys {
		name := client.DecodeName(key)
		overescaped := fmt.Sprintf("%%%02x%s", key[0], strings.ReplaceAll(key[1:], "%C3", "%c3"))
		for _, path := range []string{key, overescaped} {
			replacer := strings.NewReplacer("$PATH", path, "$KEY", url.QueryEscape(key), "$NAME", url.QueryEscape(name), "$RAW", key)
			requests = append(requests, replacer.Replace(example))
		}
	}
	if strings.Contains(example, "$PREFIX") {
		requests = nil
		for _, prefix := range foreignPrefixes {
			requests = append(requests, strings.ReplaceAll(example, "$PREFIX", url.QueryEscape(prefix)))
		}
	}
	return slices.Compact(requests), strings.Contains(example, "$PATH") || strings.Contains(example, "$KEY") || strings.Contains(example, "$NAME")
}

func TestNoRouteReachesAKeyOutsideTheScope(t *testing.T) {
	t.Parallel()
	forEachRestrictedToken(t, nodetest.SharedTokens, (*sharedNode).plantCanaries, func(t *testing.T, n *sharedNode, text string, check func(request, response string)) {
		walk := func(path string, role token.Role, _ web.Handler, methods ...string) {
			for _, method := range methods {
				examples := examplesFor(method, path, role)
				if examples == nil {
					t.Errorf("add %s %s to routeExamples, or to routesWithoutInput", method, path)
				}
				for _, example := range examples {
					requests, namesKey := expand(example)
					for _, request := range requests {
						target, body, _ := strings.Cut(request, " ")
						answer := n.AskAs(t, text, method, target, body)
						check(method+" "+request, answer)
						mustFail := role == token.Admin || path == "/-/backup" || namesKey && !strings.HasPrefix(path, "/-/ui")
						if mustFail && !strings.HasPrefix(answer, "403") {
							t.Errorf("%s %s: got %.200s, want 403", method, request, answer)
						}
					}
				}
			}
		}
		n.http.api.Routes(walk)
		n.http.page.Routes(walk)
	})
}

// The walk above proves nothing if its examples are invalid. With an admin token, each example that
// names keys must therefore reveal a canary or change a key.
func TestTheRouteExamplesReachForeignKeysWithoutAScope(t *testing.T) {
	t.Parallel()
	plain, databases := runShared(t, nodetest.SharedTokens), runShared(t, nodetest.SharedTokens)
	plain.plantCanaries(t)
	databases.plantDatabaseCanaries(t)
	for route, examples := range routeExamples {
		n := plain
		if strings.Contains(route, web.RedisPath) { // a command would convert the plain keys
			n = databases
		}
		method, _, _ := strings.Cut(route, " ")
		for _, example := range examples {
			if !strings.Contains(example, "$") && !strings.Contains(example, "all=1") && route != "GET /-/events" {
				continue
			}
			requests, _ := expand(example)
			reaches := func(request string) bool {
				n.putConflicting(t, foreignKeys[0], canary)
				n.put(t, foreignKeys[0]+canary, canary)
				n.put(t, foreignKeys[0]+".lock", `{"ID":"b"}`+canary)
				_, _ = n.replication.Delete(t.Context(), "new"+foreignKeys[0], replication.LevelDefault)
				before := n.foreignState(t, token.Grant{})
				target, body, _ := strings.Cut(request, " ")
				answer := n.AskAs(t, nodetest.AdminToken, method, target, body)
				n.awaitWriteBacks(t)
				describesKey := strings.HasPrefix(answer, "200") && strings.Contains(answer, foreignKeys[0]) || strings.HasPrefix(answer, "409")
				return strings.Contains(answer, canary) || describesKey || !maps.Equal(before, n.foreignState(t, token.Grant{}))
			}
			if !slices.ContainsFunc(requests[:min(len(requests), 3)], reaches) {
				t.Errorf("%s %s reaches no key", method, example)
			}
		}
	}
}

func TestAScopedTokenUsesItsOwnKeysOverHTTP(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens+"read token-that-only-reads prefix=config/web/\n")
	n.plantCanaries(t)
	n.putConflicting(t, "config/web/x", "1")
	n.putConflicting(t, "config/web/y", "2")
	for _, step := range []struct{ token, request, want string }{
		{nodetest.WebToken, "PUT /config/web/a/b blue", "201"},
		{"token-that-only-reads", "GET /config/web/a/b", "200 blue"},
		{"token-that-only-reads", "PUT /config/web/a/b red", "403"},
		{nodetest.WebToken, "POST /config/web/n?add=2", "200 2"},
		{nodetest.WebToken, "GET /config/k", "The token web can access only keys that start with config/web/"},
		{nodetest.WebToken, "GET /-/keys?limit=1", `{"keys":[{"key":"config/web/a/b"`},
		{nodetest.WebToken, "GET /-/keys?prefix=2/", "403"},
		{nodetest.WebToken, "GET /-/keys?delimiter=/", `{"keys":[],"folders":["config/"],"next":""}`},
		{nodetest.WebToken, "GET /-/keys?delimiter=/&after=config/", `{"keys":[],"next":""}`},
		{nodetest.WebToken, "GET /-/keys?delimiter=/&prefix=config/", `{"keys":[],"folders":["config/web/"],"next":""}`},
		{nodetest.WebToken, "GET /-/keys?delimiter=/&prefix=config/web/", `"folders":["config/web/a/"]`},
		{nodetest.WebToken, "GET /-/watch", `"key":"config/web/n"`},
		{nodetest.WebToken, "GET /-/conflicts?limit=1", `"next":"config/web/x`},
		{nodetest.WebToken, "GET /-/conflicts/config/web/y", `"value":"2"`},
		{nodetest.WebToken, "GET /-/inspect/config/web/n", "200"},
		{nodetest.WebToken, `POST /-/batch [{"get":"2/k"},{"get":"config/web/n"}]`, `"value":"2"`},
		{nodetest.WebToken, "DELETE /-/keys?all=1", `"deleted":4`},
		{nodetest.MonitorToken, "GET /-/metrics", "snakes_keys"},
		{nodetest.MonitorToken, "GET /-/members", "200"},
		{nodetest.MonitorToken, "GET /-/events?follow=0", "node rejected a write"},
	} {
		method, rest, _ := strings.Cut(step.request, " ")
		target, body, _ := strings.Cut(rest, " ")
		if got := n.AskAs(t, step.token, method, target, body); !strings.Contains(got, step.want) {
			t.Errorf("%s: got %.300s, want %s", step.request, got, step.want)
		}
	}
}

// reload replaces the node's token file.
func (n *sharedNode) reload(t *testing.T, tokens string) {
	t.Helper()
	writeSecrets(t, n.tokenFile, tokens)
	n.newReloader().ReloadAll()
	if problems := n.credentials.FileProblems(); problems != nil {
		t.Fatal(problems)
	}
}

func TestAWatchStaysInItsScopeAndEndsWithItsToken(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens)
	watch := func(text string) *bufio.Scanner {
		response := n.Request(t, text, "GET", "/-/watch", "")
		t.Cleanup(func() { _ = response.Body.Close() })
		return bufio.NewScanner(response.Body)
	}
	nextKey := func(stream *bufio.Scanner) string {
		for stream.Scan() {
			if _, rest, found := strings.Cut(stream.Text(), `"key":"`); found {
				key, _, _ := strings.Cut(rest, `"`)
				return key
			}
		}
		return cmp.Or(stream.Err(), io.EOF).Error()
	}
	shop, site, admin := watch(nodetest.ShopToken), watch(nodetest.WebToken), watch(nodetest.AdminToken)
	for _, key := range []string{"10/a", "1/a", "config/weba", "config/web/a"} {
		n.put(t, key, "x")
		nextKey(admin)
	}
	if got := nextKey(shop) + " " + nextKey(site); got != "1/a config/web/a" {
		t.Errorf("got changes of %s, want only those in the scopes", got)
	}

	n.reload(t, "write "+nodetest.ShopToken+" name=renamed db=1 max-size=1GiB\nwrite "+nodetest.WebToken+" prefix=config/web/public/\n")
	if got := nextKey(site) + " " + nextKey(admin); got != "EOF EOF" {
		t.Errorf("after a scope has changed and a token was removed: got %s, want both watches to end", got)
	}
	n.put(t, "1/b", "x")
	if got := nextKey(shop); got != "1/b" {
		t.Errorf("with the same scope: got %s, want the watch to continue", got)
	}
}
