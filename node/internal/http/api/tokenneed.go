package api

import (
	"net/http"

	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/service/tokenstore"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// needOf returns what a request for this route needs from the cluster.
func (r *Route) needOf(a *API, request *http.Request, args arguments) tokenstore.Need {
	switch {
	case r.isLocal, a.isBelowMajority(args, "r"):
		return tokenstore.ReadsLocally
	case a.isBelowMajority(args, "w") && r.isPlainWrite(request, args):
		hasDatabase, err := a.Databases.Catalogue.Exists(request.Context(), dbnumber.Of(args.key), args.level)
		if err == nil && !hasDatabase {
			return tokenstore.WritesLocally
		}
	}
	return tokenstore.NeedsMajority
}

// isBelowMajority reports whether the named parameter has a consistency level that a minority can meet.
func (a *API) isBelowMajority(args arguments, name string) bool {
	text, present := args.lookup(name)
	if !present {
		return false
	}
	level, _ := replication.ParseLevel(text) // an invalid level counts as the default
	majority := replication.Majority(a.Cluster.Snapshot().Known())
	return level == replication.LevelOne || level > 0 && int(level) < majority
}

// isPlainWrite reports whether a request writes a key regardless of its current value.
func (r *Route) isPlainWrite(request *http.Request, args arguments) bool {
	isKeyRoute := r.Path == web.KeyPath || r.Path == valuePath
	isConditional := request.Header[ifMatch.Name] != nil || request.Header[ifNoneMatch.Name] != nil
	return isKeyRoute && !isConditional && args.get("ttl") != keep && !args.hasAny("add", "value", "ID")
}
