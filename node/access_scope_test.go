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
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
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
	<-n.members.SyncKnown()                    // as the port does before it admits clients
	var backend access.Backend = n.replication // unlike the router, it works before the node is ready
	if number := dbnumber.Of(key); number != head.None && n.databases.Store.HasHead(number) {
		backend = n.router()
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
	n.AskAs(t, nodetest.AdminToken, "PUT", "/-/history-prefixes?prefix=config/", "")
	for _, key := range []string{"config/web", "config/webx/k" + canary, "config/k" + canary} {
		n.AskAs(t, nodetest.AdminToken, "PUT", "/"+key, canary)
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

	"GET /-/history/{key}": {"/-/history/$PATH", "/-/history/$PATH?at=2100-01-01"},
	"GET /-/history":       {"/-/history?prefix=$PREFIX", "/-/history?after=$PREFIX"},
	"GET /-/history-states": {
		"/-/history-states?at=1h&prefix=$PREFIX", "/-/history-states?at=1h&after=$PREFIX", "/-/history-states?at=1h&key=$KEY",
	},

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
	"POST /-/ui/value":  {"/-/ui/value key=$KEY&text=x&etag=*", "/-/ui/value name=new$NAME&text=x&new=1"},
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
func TestRouteExamplesReachForeignKeysWithoutAScope(t *testing.T) {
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

func TestScopedTokenUsesItsOwnKeysOverHTTP(t *testing.T) {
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

func TestWatchStaysInItsScopeAndEndsWithItsToken(t *testing.T) {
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

// commandExamples exercises the commands that cannot be derived from the registry. An example is a
// sequence of commands separated by semicolons, which run on a new connection. $KEY is replaced by each
// foreign name, $PREFIX by each foreign prefix, $OWN by a key in the scope, and $REPLY by the previous
// reply. A single command with $KEY, other than a script, must fail with NOPERM.
var commandExamples = map[string][]string{
	"eval": {
		"eval redis.call('dbsize')redis.pcall('del',ARGV[1])return{redis.pcall('mget',ARGV[1]),redis.call('scan',0)} 0 $KEY",
		"eval redis.call('rpush',KEYS[1],1)redis.call('rpoplpush',KEYS[1],KEYS[2]) 2 $OWN $KEY",
		"eval return(redis.call('get',KEYS[1])) 1 $KEY", "eval redis.call('del',KEYS[1]) 1 $KEY", "eval return(redis.call('get',ARGV[1])) 1 $OWN $KEY", "eval return(redis.call('keys','*')) 0", "eval redis.call('select',0)return(redis.call('get',KEYS[1])) 1 $KEY",
	},
	"eval_ro":    {"eval_ro return(redis.call('get',KEYS[1])) 1 $KEY", "eval_ro return(redis.call('get',ARGV[1])) 0 $KEY"},
	"evalsha":    {"script load return(redis.call('get',KEYS[1])); evalsha $REPLY 1 $KEY"},
	"evalsha_ro": {"script load return(redis.call('get',KEYS[1])); evalsha_ro $REPLY 1 $KEY"},
	"script":     {"script flush"},
	"function":   {"function flush", "function list"},

	"lmpop":       {"lmpop 1 $KEY left", "lmpop 2 $OWN $KEY left"},
	"zmpop":       {"zmpop 1 $KEY min", "zmpop 2 $OWN $KEY min"},
	"blmpop":      {"blmpop 1 1 $KEY left", "blmpop 1 2 $OWN $KEY left"},
	"bzmpop":      {"bzmpop 1 1 $KEY min", "bzmpop 1 2 $OWN $KEY min"},
	"blmove":      {"blmove $KEY $OWN left left 1", "blmove $OWN $KEY left left 1"},
	"bitop":       {"bitop or $KEY $OWN", "bitop or $OWN $KEY"},
	"xread":       {"xread streams $KEY 0", "xread block 1 streams $OWN $KEY 0 0"},
	"xreadgroup":  {"xreadgroup group g c streams $KEY >", "xreadgroup group g c block 1 streams $KEY >"},
	"sintercard":  {"sintercard 1 $KEY", "sintercard 2 $OWN $KEY"},
	"zintercard":  {"zintercard 1 $KEY", "zintercard 2 $OWN $KEY"},
	"zunion":      {"zunion 1 $KEY", "zunion 2 $OWN $KEY"},
	"zinter":      {"zinter 1 $KEY", "zinter 2 $OWN $KEY"},
	"zunionstore": {"zunionstore $KEY 1 $OWN", "zunionstore $OWN 1 $KEY", "zunionstore $KEY 1 $KEY"},
	"zinterstore": {"zinterstore $KEY 1 $OWN", "zinterstore $OWN 1 $KEY"},
	"zdiffstore":  {"zdiffstore $KEY 1 $OWN", "zdiffstore $OWN 1 $KEY"},
	"zrangestore": {"zrangestore $KEY $OWN 0 -1", "zrangestore $OWN $KEY 0 -1"},
	"copy":        {"copy $KEY $OWN replace", "copy $OWN $KEY replace", "set $OWN x; copy $OWN k db 2 replace; copy $OWN $KEY db 0 replace"},
	"zdiff":       {"zdiff 1 $KEY", "zdiff 2 $OWN $KEY"},

	"keys":      {"keys $PREFIX*", "keys *k*"},
	"scan":      {"scan 0 count 1000", "scan 0 match $PREFIX* count 1000"},
	"randomkey": {strings.Repeat("randomkey;", 20) + "randomkey"},
	"dbsize":    {"dbsize"},
	"flushdb":   {"flushdb", "select 0; flushdb", "select 10; flushdb"},
	"flushall":  {"flushall"},

	"select":   {"select 0; get $KEY; keys *", "select 2; get k; del k; keys *", "select 10; get k; del k; keys *"},
	"reset":    {"reset; get $KEY; keys *"},
	"auth":     {"auth wrong; get $KEY"},
	"hello":    {"hello 2 auth default wrong; get $KEY"},
	"readonly": {"readonly; get $KEY; keys *"},
	"multi":    {"multi; get $KEY; exec", "multi; select 0; get $KEY; del $KEY; keys *; exec"},
	"exec":     {"watch $KEY; multi; set $KEY x; exec"},
	"wait":     {"set $KEY x; wait 0 1"},
	"waitaof":  {"set $KEY x; waitaof 0 0 1"},

	"sentinel":   {"sentinel masters", "sentinel sentinels $PREFIX"},
	"subscribe":  {"subscribe __keyevent@2__:set"},
	"psubscribe": {"psubscribe *"},
	"ssubscribe": {"ssubscribe $PREFIX"},
	"publish":    {"publish $PREFIX x"},
	"spublish":   {"spublish $PREFIX x"},
	"pubsub":     {"pubsub channels", "pubsub numpat"},

	"client":  {"client list", "client info"},
	"slowlog": {"slowlog get -1"},
	"latency": {"latency latest"},
	"command": {"command count"},
	"config":  {"config get *"},
	"info":    {"info everything"},
	"echo":    {"echo x"},
}

// commandsWithoutInput take no arguments, so they are sent as they are.
var commandsWithoutInput = strings.Fields("discard unwatch ping quit readwrite time role monitor unsubscribe punsubscribe sunsubscribe")

// keyExamples derives examples from the positions of a command's keys. Each has a foreign key in one
// position and a key of the scope in the others.
func keyExamples(cmd *command.Command) (examples []string) {
	count := max(cmd.Arity, -cmd.Arity, cmd.KeyArgs.First+1)
	if cmd.KeyArgs.Last < 0 {
		count += cmd.KeyArgs.Step // a second key
	}
	numbers := make([][]byte, count)
	for i := range numbers {
		numbers[i] = []byte(strconv.Itoa(i))
	}
	positions, _ := cmd.Keys(numbers)
	for _, foreign := range positions {
		args := slices.Repeat([]string{"1"}, count)
		args[0] = cmd.Name
		for _, position := range positions {
			i, _ := strconv.Atoi(string(position))
			if args[i] = "$OWN"; string(position) == string(foreign) {
				args[i] = "$KEY"
			}
		}
		examples = append(examples, strings.Join(args, " "))
	}
	return examples
}

func TestNoCommandReachesAKeyOutsideTheScope(t *testing.T) {
	t.Parallel()
	names := []string{"config/web/../k", "../10/k", "/../2/k"}
	for _, key := range foreignKeys {
		names = append(names, client.DecodeName(key))
	}
	forEachRestrictedToken(t, nodetest.RedisTokens, (*sharedNode).plantDatabaseCanaries, func(t *testing.T, n *sharedNode, text string, check func(request, response string)) {
		n.DialAs(t, nodetest.AdminToken).Want("config set slowlog-log-slower-than 0", "+OK", "get 2/k"+canary, canary, "config set slowlog-log-slower-than -1", "+OK")
		for _, name := range command.Names() {
			cmd, _ := command.Find([]byte(name))
			examples, isDerived := commandExamples[name], false
			switch {
			case slices.Contains(commandsWithoutInput, name):
				examples = []string{name}
			case examples == nil && cmd.KeyArgs.First > 0 && cmd.Flags&command.MovableKeys == 0:
				examples, isDerived = keyExamples(cmd), true
			}
			if len(examples) == 0 {
				t.Errorf("add %s to commandExamples, or to commandsWithoutInput", name)
			}
			for _, example := range examples {
				inputs := []string{""}
				switch {
				case strings.Contains(example, "$PREFIX"):
					inputs = foreignPrefixes
				case isDerived && name != "get" && name != "set": // all commands encode names in the same way
					inputs = []string{"10/k", "config/webx/k"}
				case strings.Contains(example, "$KEY"):
					inputs = names
				}
				c := n.DialAs(t, text)
				for _, input := range inputs {
					replies := nodetest.RunExample(c, example, "$KEY", input, "$PREFIX", input, "$OWN", "config/web/own")
					check(example+" with "+input, strings.Join(replies, "\n"))
					isForeign := text != nodetest.ShopToken && !strings.HasPrefix(input, "config/web/")
					mustFail := isForeign && strings.Contains(example, "$KEY") && !strings.ContainsAny(example, ";(")
					if mustFail && !strings.HasPrefix(replies[0], "-NOPERM") && !strings.HasPrefix(replies[0], "-CROSSSLOT") {
						t.Errorf("%s with %s: got %s, want NOPERM; if the arguments are invalid, add the command to commandExamples", example, input, replies[0])
					}
				}
				_ = c.Close()
			}
		}
	})
}

func TestNoCommandLeavesItsScopeWithinADatabase(t *testing.T) {
	t.Parallel()
	n := runShared(t, "admin "+nodetest.AdminToken+"\nwrite "+nodetest.WebToken+" prefix=9/web:\n")
	n.createDatabase(t, head.Settings{})
	admin := n.DialAs(t, nodetest.AdminToken)
	admin.Want("select 9", "+OK", "mset other "+canary+" "+canary+" 1", "+OK", "watch other "+canary, "+OK")
	_ = admin.SetDeadline(time.Time{}) // it stays open during all examples
	for _, name := range command.Names() {
		cmd, _ := command.Find([]byte(name))
		examples := commandExamples[name]
		if examples == nil && cmd.KeyArgs.First > 0 {
			examples = keyExamples(cmd)
		}
		for _, example := range examples {
			for _, commands := range []string{example, "multi;" + example + ";exec"} {
				c := n.DialAs(t, nodetest.WebToken)
				got := strings.Join(nodetest.RunExample(c, commands, "$KEY", "other", "$PREFIX", "", "$OWN", "web:own"), " ")
				mustFail := strings.Contains(example, "$KEY") && !strings.ContainsAny(commands, ";(")
				if strings.Contains(got, canary) || mustFail && !strings.HasPrefix(got, "-NOPERM") {
					t.Errorf("%s: got %.200s", commands, got)
				}
				_ = c.Close()
			}
		}
	}
	admin.Want("multi", "+OK", "get other", "+QUEUED", "exec", canary)
}

func TestScopedTokenUsesItsOwnKeysOverRedis(t *testing.T) {
	t.Parallel()
	const plainToken = "token-for-plain-keys"
	n := runShared(t, nodetest.RedisTokens+"write "+plainToken+" prefix=config/\n")
	n.plantDatabaseCanaries(t)
	n.DialAs(t, plainToken).Want("get config/k", "-NOPERM the keys of this token are in no Redis database...")
	n.DialAs(t, nodetest.ShopToken).Want("set k mine", "+OK", "keys *", "k", "dbsize", ":1", "randomkey", "k", "select 1", "+OK",
		"select 0", "-NOPERM this token can access only database 1...", "script flush", "-NOPERM...", "reset", "+RESET", "get k", "-NOAUTH...")
	n.awaitWriteBacks(t)
	if got := n.DialAs(t, nodetest.ShopToken).Do("info", "keyspace"); strings.Count(got, "keys=") != 1 || !strings.Contains(got, "db1:keys=1,") {
		t.Errorf("INFO: got %s, want only database 1", got)
	}
	n.DialRedis(t).Want("hello 2 auth default "+nodetest.ShopToken, "server...", "get k", "mine")
	n.DialRedis(t).Want("auth "+nodetest.AdminToken, "+OK", "select 1", "+OK", "get k", "mine")

	site := n.DialAs(t, nodetest.WebToken)
	site.Want("mset config/web/a 1 config/k 2", "-NOPERM The token web can access only keys that start with 0/config/web/, which are in Redis database 0.", "dbsize", ":0", "randomkey", "$-1",
		"mset config/web/a 1 config/web/b 2", "+OK", "keys *", "config/web/a config/web/b", "keys 2/*", "", "select 1", "-NOPERM...", "select 0", "+OK")
	n.awaitWriteBacks(t) // DBSIZE counts the records of a part of a database
	site.Want("dbsize", ":2")
	cursor, first, _ := strings.Cut(site.Do("scan", "0", "count", "1"), " ")
	if rest := site.Do("scan", cursor); first != "config/web/a" || rest != "0 config/web/b" {
		t.Errorf("SCAN: got %s and %s", first, rest)
	}
	site.Want("rename config/web/a config/k", "-NOPERM...", "rename config/k config/web/a", "-NOPERM...", "get config/web/a", "1")
	site.Want("flushall", "+OK", "keys *", "")
	n.awaitWriteBacks(t)
	site.Want("dbsize", ":0")
	n.DialAs(t, nodetest.ShopToken).Want("dbsize", ":1")

	n.DialAs(t, nodetest.MonitorToken).Want("info server", "# Server...", "config get appendonly", "appendonly yes", "client setname exporter", "+OK", "dbsize", "-NOPERM...")
}

func TestScopedTokenSeesAndClosesOnlyClientsInItsScope(t *testing.T) {
	t.Parallel()
	const neighbourToken = "token-of-database-ten"
	n := runShared(t, nodetest.SharedTokens+"write "+neighbourToken+" db=10\n")
	admin, neighbour, shop := n.DialAs(t, nodetest.AdminToken), n.DialAs(t, neighbourToken), n.DialAs(t, nodetest.ShopToken)
	admin.Want("config set slowlog-log-slower-than 0", "+OK")
	n.DialAs(t, nodetest.ShopToken)
	neighbour.Want("get "+canary, "$-1")
	if got := shop.Do("client", "list"); strings.Count(got, "\n") != 2 || strings.Count(got, "user=shop") != 2 {
		t.Errorf("CLIENT LIST: got %s, want the two connections of the shop", got)
	}
	if got := shop.Do("slowlog", "get", "-1"); strings.Contains(got, canary) {
		t.Errorf("SLOWLOG GET shows a command of another database: %s", got)
	}
	shop.Want("client kill type normal", ":1", "client kill "+neighbour.LocalAddr().String(), "-ERR No such client", "slowlog reset", "+OK")
	neighbour.Want("ping", "+PONG")
	if got := admin.Do("slowlog", "get", "-1"); !strings.Contains(got, canary) || strings.Contains(got, nodetest.ShopToken) {
		t.Errorf("SLOWLOG GET as admin: got %s, want the neighbour's command and no token", got)
	}
}
