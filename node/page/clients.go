package page

import (
	"net/http"
	"time"

	"github.com/protocol7/snakes/node/api"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/metrics"
	"github.com/protocol7/snakes/node/web"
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
	Databases   []databaseRow
	HotKeys     []client.HotKey
	Connected   int64                 // all Redis connections that the user may see
	Connections []api.RedisConnection // the oldest maxConnections of them
	ByToken     map[string]int        // the number of connections by token name
}

// databaseRow is a row in the table of Redis databases.
type databaseRow struct {
	metrics.DatabaseReport
	Path     string // of its keys; empty if the user may not browse them
	IsAtomic bool
}

// IsOther reports whether the row aggregates the databases that are not listed individually.
func (d databaseRow) IsOther() bool { return d.Number == metrics.OtherDatabases }

// showClients serves the usage per token and database, and the Redis connections. All sources
// filter by the user's grant.
func (p *Page) showClients(w *web.Response, r *http.Request) error {
	if _, err := web.ParseQuery(r); err != nil {
		return err
	}
	applications := p.api.Metrics.Applications
	list := clientList{
		dialog: p.newDialog(w, sectionClients, "Clients"), Now: time.Now(), HasTokens: p.api.LookupToken != nil,
		Tokens: applications.Tokens(w.Grant), ByToken: make(map[string]int),
	}
	list.HotKeys = p.api.For(w.Grant).HotKeys(maxHotKeys)
	for _, report := range applications.Databases(w.Grant) {
		row := databaseRow{DatabaseReport: report}
		row.IsAtomic = report.Number > 0 && p.api.Databases != nil && p.api.Databases.HasHead(report.Number)
		if list.Banner.MayRead && !row.IsOther() {
			row.Path = position{Prefix: databasePrefix(report.Number)}.Path()
		}
		list.Databases = append(list.Databases, row)
	}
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
