package node

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestTheOverviewShowsAReachedSizeLimit(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.OnlyAdmin)
	shop := n.CreateToken(t, "shop", "db=1").Token
	other := n.CreateToken(t, "other", "db=2").Token
	n.WantStatus(t, shop, "PUT /1/k "+strings.Repeat("v", 20_000), 201)
	for _, query := range []string{"name=shop", "name=shop&max-size=", "name=shop&max-size=0", "max-size=1GiB"} {
		n.WantStatus(t, nodetest.AdminToken, "PUT /-/tokens?"+query, 400)
	}
	n.WantStatus(t, shop, "PUT /-/tokens?name=shop&max-size=none", 403)
	n.WantStatus(t, nodetest.AdminToken, "PUT /-/tokens?name=shop&max-size=8KiB", 409)
	n.WantStatus(t, nodetest.AdminToken, "PUT /-/tokens?name=shop&max-size=8KiB&force=1", 200)
	for text, want := range map[string]bool{nodetest.AdminToken: true, shop: true, other: false} {
		response := n.Request(t, text, "GET", api.PagePath, "")
		page, err := io.ReadAll(response.Body)
		cluster.Must(t, errors.Join(err, response.Body.Close()))
		if got := strings.Contains(string(page), "shop cannot add data"); got != want {
			t.Errorf("the overview for %s shows the limit: %t, want %t", n.credentials.Tokens.Load().Lookup(text).Label(), got, want)
		}
	}
}
