package node

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/test/support/cluster"
)

// awaitStatus repeats a request of the form "METHOD TARGET" until it gets the given status.
func (n *sharedNode) awaitStatus(t *testing.T, text, request string, status int) {
	t.Helper()
	method, target, _ := strings.Cut(request, " ")
	awaitTrue(t, request, func() bool { return strings.HasPrefix(n.askAs(t, text, method, target, ""), fmt.Sprint(status)) })
}

func TestANewSizeLimitAppliesToOpenConnections(t *testing.T) {
	t.Parallel()
	nodes, _ := runThreeWithTokens(t, onlyAdmin)
	nodes[0].awaitStatus(t, adminToken, "PUT /-/databases/1?atomic=true", 200)
	large := "set k " + strings.Repeat("v", 20_000)
	for _, database := range []string{"1", "2"} {
		var conns []*redisClient
		for _, n := range nodes {
			c := n.dialAs(t, n.createToken(t, "shop"+database, "max-size=8KiB db="+database).Token)
			c.want(large, "-OOM...")
			conns = append(conns, c)
		}
		change := client.TokenUpdate{MaxSize: "1MiB"}
		updated, err := nodes[1].adminClient(t).UpdateToken(t.Context(), "shop"+database, "", change)
		cluster.Must(t, err)
		if len(updated.Tokens) != len(nodes) {
			t.Errorf("got %+v, want all tokens of that name", updated)
		}
		for _, c := range conns {
			c.want(large, "+OK")
		}
	}
}

func TestTheOverviewShowsAReachedSizeLimit(t *testing.T) {
	t.Parallel()
	n := runShared(t, onlyAdmin)
	shop := n.createToken(t, "shop", "db=1").Token
	other := n.createToken(t, "other", "db=2").Token
	n.wantStatus(t, shop, "PUT /1/k "+strings.Repeat("v", 20_000), 201)
	for _, query := range []string{"name=shop", "name=shop&max-size=", "name=shop&max-size=0", "max-size=1GiB"} {
		n.wantStatus(t, adminToken, "PUT /-/tokens?"+query, 400)
	}
	n.wantStatus(t, shop, "PUT /-/tokens?name=shop&max-size=none", 403)
	n.wantStatus(t, adminToken, "PUT /-/tokens?name=shop&max-size=8KiB", 409)
	n.wantStatus(t, adminToken, "PUT /-/tokens?name=shop&max-size=8KiB&force=1", 200)
	for text, want := range map[string]bool{adminToken: true, shop: true, other: false} {
		response := n.request(t, text, "GET", api.PagePath, "")
		page, err := io.ReadAll(response.Body)
		cluster.Must(t, errors.Join(err, response.Body.Close()))
		if got := strings.Contains(string(page), "shop cannot add data"); got != want {
			t.Errorf("the overview for %s shows the limit: %t, want %t", n.credentials.Tokens.Load().Lookup(text).Label(), got, want)
		}
	}
}
