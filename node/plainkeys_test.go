package node

import (
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/cluster"
)

func TestHTTPWritesCreateOnlyStandardDatabases(t *testing.T) {
	t.Parallel()
	a, b, absent := runThree(t, Config{})
	absent.Stop(t)()
	a.AwaitResponse(t, "PUT", "/15/job:1", "v", "201")
	a.AwaitResponse(t, "DELETE", "/3/a/b", "", "204")
	a.Call(t, "PUT /16/job:1 v").Want("201")
	a.Call(t, "DELETE /2024/report").Want("204")
	if got := a.databases.Store.Local(); !slices.Equal(slices.Sorted(slices.Values(got)), []int{3, 15}) {
		t.Errorf("got the databases %v, want 3 and 15", got)
	}
	c := a.DialRedis(t)
	c.Want("select 77", "+OK")
	if got := c.Do("get", "key"); !strings.HasPrefix(got, "-TRYAGAIN") || !strings.Contains(got, "above 15") {
		t.Errorf("the first use of database 77 without a member: got %s, want the reason", got)
	}
	b.Stop(t)()
	a.AwaitResponse(t, "PUT", "/17/first?w=1", "v", "201")
}

func TestStandardPrefixStaysPlainWhileItHasPlainKeys(t *testing.T) {
	t.Parallel()
	r := run(t, Config{})
	r.Call(t, "PUT /ready v").Want("201")
	_, err := r.replication.Write(t.Context(), replication.Write{Key: "5/old"}) // as through a node with --keys any
	cluster.Must(t, err)
	for _, request := range []string{
		"PUT /5/z:new v", "DELETE /5/old", "PUT /5/a:new v", "DELETE /5/z:new", "DELETE /5/other", "DELETE /5/a:new",
		"DELETE /5/a:new", // a retry
	} {
		method, _, _ := strings.Cut(request, " ")
		r.Call(t, request).Want(map[string]string{"PUT": "201", "DELETE": "204"}[method])
		if r.databases.Store.HasHead(5) {
			t.Fatalf("%s has created the database", request)
		}
	}
	r.Call(t, "PUT /5/new v").Want("201")
	if !r.databases.Store.HasHead(5) {
		t.Error("a write under a prefix that has only tombstones has created no database")
	}
}
