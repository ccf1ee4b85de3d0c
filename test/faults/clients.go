package faults

import (
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/contents"
	"github.com/protocol7/snakes/test/support/histories"
)

const (
	// databasePrefix is the prefix of the keys of database 0 over HTTP.
	databasePrefix = "0/"
	// databasePauses is how much longer the clients of the database pause than those of plain keys.
	databasePauses = 4
)

// startClients starts the clients of a round, and returns those of plain keys. Further clients use both
// protocols in database 0, which their first request creates.
func (s *testbed) startClients(
	h *history.History, prefix string, pause time.Duration, seed uint64,
) (load *history.Clients, stop func()) {
	overHTTP := slices.Clone(s.nodes)
	for i := range overHTTP {
		overHTTP[i].Redis = nil
	}
	load = &history.Clients{
		History: h, Nodes: overHTTP, Prefix: prefix, Plain: s.plain, Mixed: s.mixed, Seed: seed,
		Misuse: misuseRequest,
		Rest:   restFor(pause),
	}
	s.load = load
	load.PutOnce()
	load.Start()
	if s.database == "" {
		return load, load.Stop
	}

	// Stop closes idle connections, so the two groups must not share any.
	var nodes []history.Endpoint
	for _, n := range s.Nodes()[:len(s.nodes)] {
		nodes = append(nodes, contents.EndpointOf(n))
	}
	s.databaseLoad = &history.Clients{
		History: h, Nodes: nodes, Prefix: prefix + "db", RedisPrefix: databasePrefix,
		Plain: s.database, Mixed: s.database, Each: 1, Seed: seed, Rest: restFor(databasePauses * pause),
	}
	s.databaseLoad.Start()
	return load, func() {
		s.databaseLoad.Stop()
		load.Stop()
	}
}

func restFor(longest time.Duration) func(*rand.Rand, history.Operation) time.Duration {
	return func(random *rand.Rand, _ history.Operation) time.Duration {
		return time.Duration(random.Int64N(int64(longest)))
	}
}

// pending returns the number of requests without a response.
func (s *testbed) pending() int {
	if s.databaseLoad == nil {
		return s.load.Pending()
	}
	return s.load.Pending() + s.databaseLoad.Pending()
}

// byName returns stored keys under the names that the history has, which lack the prefix of the database.
func byName(stored map[string]histories.Found) map[string]histories.Found {
	named := make(map[string]histories.Found)
	for key, found := range stored {
		named[strings.TrimPrefix(key, databasePrefix)] = found
	}
	return named
}

// misuseRequest returns a query and header that make a PUT invalid. Its value must never be seen.
func misuseRequest(random *rand.Rand, query string) (string, http.Header) {
	switch random.IntN(4) {
	case 0:
		return "?w=0", nil
	case 1:
		return "?r=1", nil
	case 2:
		return "?w=1&w=1", nil
	}
	return query, http.Header{"If-Match": {`"1"`}}
}
