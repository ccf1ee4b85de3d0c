package node

import (
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/cluster"
)

func TestEmbeddedNodeAcceptsAnyKeyByDefault(t *testing.T) {
	t.Parallel()
	s := startReady(t, Config{})
	for _, key := range []string{"my-key", "app/db/host", "0/user:1", "2024/report"} {
		_, _, err := s.Client().Get(t.Context(), key, client.Default)
		wantError(t, err, client.ErrNotFound, "")
		cluster.Must(t, putText(t.Context(), s, key, "value"))
		if got := ask(t, s.Address(), "GET", "/"+key, ""); got != "200 value" {
			t.Errorf("GET /%s: got %s, want the value", key, got)
		}
	}
}

func TestHTTPWritesCreateOnlyStandardDatabases(t *testing.T) {
	t.Parallel()
	a, b, absent := runThree(t, Config{})
	absent.stop(t)()
	a.awaitResponse(t, "PUT", "/15/job:1", "v", "201")
	a.awaitResponse(t, "DELETE", "/3/a/b", "", "204")
	a.call(t, "PUT /16/job:1 v").want("201")
	a.call(t, "DELETE /2024/report").want("204")
	if got := a.databases.Store.Local(); !slices.Equal(slices.Sorted(slices.Values(got)), []int{3, 15}) {
		t.Errorf("got the databases %v, want 3 and 15", got)
	}
	c := a.dialRedis(t)
	c.want("select 77", "+OK")
	if got := c.do("get", "key"); !strings.HasPrefix(got, "-TRYAGAIN") || !strings.Contains(got, "above 15") {
		t.Errorf("the first use of database 77 without a member: got %s, want the reason", got)
	}
	b.stop(t)()
	a.awaitResponse(t, "PUT", "/17/first?w=1", "v", "201")
}

func TestHTTPWritesUseAnExistingDatabaseAbove15(t *testing.T) {
	t.Parallel()
	r := run(t, Config{})
	c := r.dialRedis(t)
	c.want("select 77", "+OK", "dbsize", ":0")
	r.call(t, "PUT /77/user:1 ann").want("201")
	c.want("get user:1", "ann", "dbsize", ":1")
}

func TestStandardPrefixStaysPlainWhileItHasPlainKeys(t *testing.T) {
	t.Parallel()
	r := run(t, Config{})
	r.call(t, "PUT /ready v").want("201")
	_, err := r.replication.Write(t.Context(), replication.Write{Key: "5/old"}) // as through a node with --keys any
	cluster.Must(t, err)
	for _, request := range []string{
		"PUT /5/z:new v", "DELETE /5/old", "PUT /5/a:new v", "DELETE /5/z:new", "DELETE /5/other", "DELETE /5/a:new",
		"DELETE /5/a:new", // a retry
	} {
		method, _, _ := strings.Cut(request, " ")
		r.call(t, request).want(map[string]string{"PUT": "201", "DELETE": "204"}[method])
		if r.databases.Store.HasHead(5) {
			t.Fatalf("%s has created the database", request)
		}
	}
	r.call(t, "PUT /5/new v").want("201")
	if !r.databases.Store.HasHead(5) {
		t.Error("a write under a prefix that has only tombstones has created no database")
	}
}
