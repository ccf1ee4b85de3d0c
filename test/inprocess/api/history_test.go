package api

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// historian is a client that fails its test after an error.
type historian struct {
	*client.Client
	t *testing.T
}

// runWithHistory returns a node with history for config/, and its admin.
func runWithHistory(t *testing.T, tokens string) (*embedded.Node, historian) {
	n := embedded.RunShared(t, tokens)
	admin := historian{n.AdminClient(t), t}
	admin.must(admin.EnableHistory(t.Context(), "config/", client.HistoryLimits{}))
	return n, admin
}

func (h historian) must(_ any, err error) {
	h.t.Helper()
	cluster.Must(h.t, err)
}

func (h historian) put(key string, values ...string) {
	h.t.Helper()
	for _, value := range values {
		h.must(h.Put(h.t.Context(), key, client.Value{Data: []byte(value)}, client.Default))
	}
}

// want compares the revisions of key, newest first, with a text such as "deleted by web, blue by admin".
func (h historian) want(key, want string) {
	h.t.Helper()
	history, err := h.History(h.t.Context(), key)
	cluster.Must(h.t, err)
	var got []string
	for _, r := range history.Revisions {
		value, err := h.GetRevision(h.t.Context(), key, r.ETag)
		switch text := string(value.Data); {
		case r.Deleted && errors.Is(err, client.ErrNotFound):
			got = append(got, "deleted by "+r.Author)
		case r.Erased && errors.Is(err, client.ErrNotFound):
			got = append(got, "erased by "+r.Author)
		default:
			cluster.Must(h.t, err)
			got = append(got, text+" by "+r.Author)
		}
	}
	if got := strings.Join(got, ", "); got != want {
		h.t.Errorf("%s: got %q, want %q", key, got, want)
	}
}

func (h historian) restore(saved []byte, options client.RestoreOptions) {
	h.t.Helper()
	h.must(h.Restore(h.t.Context(), bytes.NewReader(saved), options))
}

func TestHistoryRecordsEveryKindOfWrite(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n, admin := runWithHistory(t, nodetest.SharedTokens)
	web := historian{n.NewClient(t, nodetest.WebToken), t}
	const key = "config/web/color"
	admin.put(key, "put")
	saved := backUp(n, t)
	web.must(web.Update(ctx, key, func(*client.Value) (client.Value, error) { return client.Value{Data: []byte("swap")}, nil }))
	web.must(web.Batch(ctx, []client.Operation{
		{Method: http.MethodDelete, Key: key},
		{Method: http.MethodPut, Key: key, Value: client.Value{Data: []byte("batch")}},
		{Method: http.MethodPut, Key: "config/web/other"},
	}))
	existed := time.Now()
	web.must(web.DeletePrefix(ctx, client.PrefixDeletion{Prefix: "config/"}))
	deleted := time.Now()
	admin.restore(saved, client.RestoreOptions{AsNew: true})

	admin.want(key, "put by admin, deleted by web, batch by web, deleted by web, swap by web, put by admin")
	web.want(key, "put by , deleted by web, batch by web, deleted by web, swap by web, put by ")
	if value, err := web.GetAt(ctx, key, existed); string(value.Data) != "batch" {
		t.Errorf("before the delete by prefix: got %q, %v", value.Data, err)
	}
	_, err := web.GetAt(ctx, key, deleted)
	nodetest.WantError(t, err, client.ErrNotFound, "did not exist at")
	_, err = web.GetAt(ctx, key, existed.Add(-time.Hour))
	nodetest.WantError(t, err, client.ErrNotCovered, "does not reach back")
}

func TestHistoryOfAScopedTokenHasOnlyItsKeys(t *testing.T) {
	t.Parallel()
	n, admin := runWithHistory(t, nodetest.SharedTokens)
	long := "config/" + strings.Repeat("x", 150) // the revisions of keys that start with it differ only in a hash
	for scope, foreign := range map[string]string{"config/web/": "config/web", long + "a/": long + "b/k"} {
		before := time.Now()
		admin.put(scope+"k", "own")
		admin.put(foreign, "foreign")
		admin.must(admin.Delete(t.Context(), foreign, client.Default))
		scoped := n.NewClient(t, n.CreateToken(t, "app", "prefix="+scope).Token)
		var keys []string
		for r, err := range scoped.Revisions(t.Context(), "") {
			cluster.Must(t, err)
			keys = append(keys, r.Key+r.Author)
		}
		for page, err := range scoped.StatesAt(t.Context(), "config/", before.Add(-time.Hour)) {
			cluster.Must(t, err)
			for _, state := range page.States {
				keys = append(keys, state.Key)
			}
		}
		if len(keys) != 2 || keys[0] != scope+"k" || keys[1] != scope+"k" {
			t.Errorf("got %q, want only %sk", keys, scope)
		}
	}
}

func TestHistoryPagesAreComplete(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	_, admin := runWithHistory(t, nodetest.OnlyAdmin)
	var puts []client.Operation
	for i := range client.MaxPage + 1 {
		puts = append(puts, client.Operation{Method: http.MethodPut, Key: fmt.Sprint("config/", i)})
	}
	admin.must(admin.Batch(ctx, puts))
	at := time.Now()
	deleted, err := admin.DeletePrefix(ctx, client.PrefixDeletion{Prefix: "config/1"})
	cluster.Must(t, err)
	revisions, states, changed := 0, 0, 0
	for _, err := range admin.Revisions(ctx, "config/") {
		cluster.Must(t, err)
		revisions++
	}
	for page, err := range admin.StatesAt(ctx, "config/", at) {
		cluster.Must(t, err)
		for _, state := range page.States {
			if states++; state.Changed && state.Value() != nil {
				changed++
			}
		}
	}
	if revisions != len(puts)+deleted.Deleted || states != len(puts) || changed != deleted.Deleted {
		t.Errorf("got %d revisions and %d states with %d changes after %d deletes", revisions, states, changed, deleted.Deleted)
	}
}

func TestHistoryIsTrimmedBeforeAWriteIsRejectedOrAKeyEvicted(t *testing.T) {
	t.Parallel()
	for _, attributes := range []string{"", " evict=true"} {
		n, admin := runWithHistory(t, nodetest.OnlyAdmin+"write "+nodetest.WebToken+" prefix=config/web/ max-size=200KiB"+attributes)
		web := historian{n.NewClient(t, nodetest.WebToken), t}
		count := func(prefix string) (revisions int) {
			for _, err := range admin.Revisions(t.Context(), prefix) {
				cluster.Must(t, err)
				revisions++
			}
			return revisions
		}
		admin.put("config/other", "1", "2")
		const keys, capacity = 40, 50 // each key and revision takes 4 KiB
		for i := range keys {
			web.put(fmt.Sprint("config/web/", i), "1", "2")
		}
		page, err := admin.Keys(t.Context(), client.Span{Prefix: "config/web/"}, client.Default)
		if len(page.Keys) != keys {
			t.Errorf("%q: got %d keys, %v", attributes, len(page.Keys), err)
		}
		// The measurement of the scope may be a few writes old.
		if got := count("config/web/"); got == 0 || got > 2*(capacity-keys)+10 || count("config/other") != 2 {
			t.Errorf("%q: got %d revisions in the scope, and %d outside", attributes, got, count("config/other"))
		}
	}
}

// The evicted key has no revision, so only the horizon shows that it may have existed.
func TestHistoryMovesTheHorizonPastAnEviction(t *testing.T) {
	t.Parallel()
	n := embedded.RunShared(t, nodetest.OnlyAdmin+"write "+nodetest.WebToken+" prefix=config/ max-size=40KiB evict=true")
	admin, web := historian{n.AdminClient(t), t}, historian{n.NewClient(t, nodetest.WebToken), t}
	web.put("config/first", "1")
	admin.must(admin.EnableHistory(t.Context(), "config/", client.HistoryLimits{}))
	existed := time.Now()
	for i := range 20 {
		web.must(web.Put(t.Context(), fmt.Sprint("config/", i), client.Value{TTL: time.Hour}, client.Default))
	}
	nodetest.Await(t, "the horizon to pass the eviction", func() bool {
		prefixes, _ := admin.HistoryPrefixes(t.Context())
		return len(prefixes) == 1 && prefixes[0].Since.After(existed)
	})
}

func TestHistoryInEachKindOfRestore(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n, source := runWithHistory(t, nodetest.OnlyAdmin)
	source.put("config/k", "1", "2")
	source.put("config/secret", "leaked", "new")
	at := time.Now()
	source.put("config/k", "3")
	saved := backUp(n, t)

	other := historian{embedded.RunShared(t, nodetest.OnlyAdmin).AdminClient(t), t}
	wantPrefixes := func(h historian, want int) {
		t.Helper()
		if got, err := h.HistoryPrefixes(ctx); len(got) != want {
			t.Errorf("got %+v, %v, want %d prefixes", got, err, want)
		}
	}
	other.must(other.EnableHistory(ctx, "own/", client.HistoryLimits{}))
	other.restore(saved, client.RestoreOptions{DryRun: true})
	other.restore(saved, client.RestoreOptions{Keys: client.KeySelection{Prefix: "config/"}})
	other.restore(saved, client.RestoreOptions{AsNew: true})
	wantPrefixes(other, 1)
	other.must(other.EnableHistory(ctx, "config/k", client.HistoryLimits{}))
	other.want("config/k", "")
	other.must(other.DisableHistory(ctx, "config/k"))
	other.restore(saved, client.RestoreOptions{})
	wantPrefixes(other, 2)
	other.want("config/k", "3 by admin, 2 by admin, 1 by admin")
	if value, err := other.GetAt(ctx, "config/k", at); string(value.Data) != "2" {
		t.Errorf("in another cluster: got %q, %v", value.Data, err)
	}

	source.must(source.EraseHistory(ctx, "config/secret"))
	source.restore(saved, client.RestoreOptions{})
	source.want("config/secret", "new by admin, erased by admin")
	source.must(source.DisableHistory(ctx, "config/"))
	source.restore(saved, client.RestoreOptions{})
	wantPrefixes(source, 0)
	source.must(source.EnableHistory(ctx, "config/", client.HistoryLimits{}))
	source.want("config/k", "")
}

func TestHistoryRejectsInvalidRequests(t *testing.T) {
	t.Parallel()
	n, admin := runWithHistory(t, nodetest.OnlyAdmin)
	admin.must(admin.CreateAtomicDatabase(t.Context(), 20, client.DatabaseOptions{}))
	const on = "PUT /-/history-prefixes"
	for request, status := range map[string]int{
		on: 400, on + "?prefix=": 400, on + "?prefix=2026": 400, on + "?prefix=-/": 400, on + "?prefix=a&revisions=0": 400,
		on + "?prefix=a&revisions=1001": 400, on + "?prefix=a&max-age=soon": 400,
		on + "?prefix=0/": 409, on + "?prefix=15/a": 409, on + "?prefix=20/a": 409, on + "?prefix=conf": 409, on + "?prefix=config/a": 409,
		"DELETE /-/history-prefixes": 400, "DELETE /-/history-prefixes?prefix=config": 404,
		"GET /-/history/config/k?at=10": 400, "GET /-/history/config/k?etag=x": 400, "GET /-/history/config/k?etag=1.0.1.1": 404,
		"GET /-/history/config/k?at=1h&etag=1.0.1.1": 400, "GET /-/history?prefix=other": 409, "GET /-/history?after=//": 400,
		"GET /-/history-states?prefix=config/": 400, "GET /-/history-states?at=1h&key=a&prefix=a": 400,
	} {
		n.WantStatus(t, nodetest.AdminToken, request, status)
	}
	if got, err := admin.HistoryPrefixes(t.Context()); len(got) != 1 || got[0].Revisions != 20 || got[0].MaxAge() != 30*24*time.Hour {
		t.Errorf("got %+v, %v, want only config/ with the default limits", got, err)
	}
}

func TestHistoryPreventsTheCreationOfItsDatabase(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n := embedded.RunWithTokens(t, node.Config{}, nodetest.OnlyAdmin)
	admin := historian{n.AdminClient(t), t}
	admin.must(admin.CreateAtomicDatabase(ctx, 2026, client.DatabaseOptions{}))
	admin.put("2026/a", "in the database")
	_, err := admin.GetAt(ctx, "2026/a", time.Now().Add(time.Hour))
	nodetest.WantError(t, err, client.ErrNotCovered, "history is off")
	saved := backUp(n, t)
	cluster.Must(t, admin.DropDatabase(ctx, 2026, true))
	admin.must(admin.EnableHistory(ctx, "2026/plan/", client.HistoryLimits{}))
	for _, hasKeys := range []bool{false, true} {
		if hasKeys {
			admin.put("2026/plan/k", "plain")
		}
		redis := n.DialAs(t, nodetest.AdminToken)
		redis.Do("select", "2026")
		for _, got := range []string{
			redis.Do("set", "k", "v"),
			redis.Do("get", "k"),
			n.AskAs(t, nodetest.AdminToken, "POST", "/-/redis/2026", `["SET","k","v"]`),
			n.AskAs(t, nodetest.AdminToken, "PUT", "/-/databases/2026", ""),
			n.AskAs(t, nodetest.AdminToken, "POST", "/-/restore?replace=1", string(saved)),
			n.AskAs(t, nodetest.AdminToken, "POST", "/-/restore?dry-run=1&db=2026&into=2026", string(saved)),
		} {
			if !strings.Contains(got, "snakes history off 2026/plan/") {
				t.Errorf("got %s, want the advice to turn history off", got)
			}
		}
	}
	admin.want("2026/plan/k", "plain by admin")
	admin.must(admin.EraseHistory(ctx, "7/k"))
	if got, err := admin.Databases(ctx); len(got) > 0 || err != nil {
		t.Errorf("got the databases %+v, %v", got, err)
	}
	admin.must(admin.DisableHistory(ctx, "2026/plan/"))
	admin.must(admin.CreateAtomicDatabase(ctx, 2026, client.DatabaseOptions{}))
}

func TestHistoryAppliesOnAllNodesAndNamesTheAddressWithoutTokens(t *testing.T) {
	t.Parallel()
	nodes := embedded.RunCluster(t, node.Config{}, "a", "b", "c")
	first := historian{nodes[0].NewClient(t, ""), t}
	var done client.HistoryEnabled
	nodetest.Await(t, "all nodes to confirm", func() bool {
		var err error
		done, err = first.EnableHistory(t.Context(), "config/", client.HistoryLimits{})
		return err == nil && done.Unconfirmed == nil
	})
	for i, n := range nodes {
		historian{n.NewClient(t, ""), t}.put("config/k", fmt.Sprint(i))
	}
	first.want("config/k", "2 by 127.0.0.1, 1 by 127.0.0.1, 0 by 127.0.0.1")
}
