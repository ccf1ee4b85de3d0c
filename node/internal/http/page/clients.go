package page

import (
	"net/http"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/http/web"
)

// maxConnections is the maximum number of Redis connections that are listed.
const maxConnections = 200

// maxHotKeys is the maximum number of busy keys that are listed.
const maxHotKeys = 10

// clientList is the Clients section, which shows each application's usage of this node.
type clientList struct {
	dialog
	Now         time.Time
	HasTokens   bool
	Tokens      []metrics.TokenReport
	HotKeys     []client.HotKey
	Connected   int64                    // all Redis connections that the user may see
	Connections []clientconn.RedisClient // the oldest maxConnections of them
	ByToken     map[string]int           // the number of connections by token name
}

// showClients serves the usage per token, and the Redis connections. All sources filter by
// the user's grant.
func (p *Page) showClients(w *web.Response, r *http.Request, _ map[string]string) error {
	applications := p.api.Metrics.Applications
	list := clientList{
		dialog: p.newDialog(w, sectionClients, "Clients"), Now: time.Now(), HasTokens: p.api.LookupToken != nil,
		Tokens: applications.Tokens(w.Grant), ByToken: make(map[string]int),
	}
	list.HotKeys = p.api.For(w.Grant).HotKeys(maxHotKeys)
	if p.api.RedisConnections != nil {
		all := p.api.RedisConnections(w.Grant)
		for _, c := range all {
			list.ByToken[c.User]++
		}
		list.Connected = int64(len(all))
		list.Connections = all[:min(len(all), maxConnections)]
	}
	return sendPage(w, http.StatusOK, "clients", list)
}
