//go:build system

package fulldisk

import (
	"crypto/rand"
	"encoding/json"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
)

func TestKeysWithHistoryAreDeletedOnFullDisks(t *testing.T) {
	t.Parallel()
	c, _, fill := startWithToken(t)
	n := c.Node(0)
	must(t, n.Retry("PUT", "/config/old?w=all", "1").Expect(201))
	must(t, n.Retry("PUT", "/-/history-prefixes?prefix=config/", "").Expect(200))
	for _, key := range []string{"a", "b", "secret"} {
		must(t, n.Retry("PUT", "/config/"+key+"?w=all", "1").Expect(201))
	}
	leaked := time.Now()
	must(t, n.Retry("PUT", "/config/secret?w=all", "2").Expect(201))
	must(t, n.Retry("GET", "/-/history/config/secret?at="+leaked.UTC().Format(time.RFC3339Nano), "").Expect(200, "1"))
	for i := range c.Nodes() {
		fill(i)
	}
	for _, n := range c.Nodes() {
		c.Await(time.Minute, "a full disk", func() error { return n.Put("k"+rand.Text()+"?w=1", value).Expect(507) })
	}
	existed := time.Now()

	must(t, n.Retry("PUT", "/config/a", "2", "If-Match: *").Expect(507))
	must(t, n.Retry("GET", "/config/a", "").Expect(200, "1"))
	must(t, n.Retry("DELETE", "/config/old", "").Expect(204))
	must(t, n.Retry("DELETE", "/config/a", "").Expect(204))
	must(t, n.Retry("DELETE", "/-/keys?prefix=config/", "").Expect(200))
	for _, key := range []string{"old", "a", "b"} {
		must(t, n.Retry("GET", "/config/"+key, "").Expect(404))
		must(t, n.Retry("GET", "/-/history/config/"+key+"?at="+existed.UTC().Format(time.RFC3339Nano), "").Expect(409))
	}
	var list client.HistoryPrefixList
	must(t, json.Unmarshal([]byte(n.Retry("GET", "/-/history-prefixes", "").Body), &list))
	if len(list.Prefixes) != 1 || list.Prefixes[0].Since.Before(existed) {
		t.Errorf("got %+v, want a horizon after the delete of config/old", list)
	}
	must(t, n.Retry("DELETE", "/-/history/config/secret", "").Expect(200))
	must(t, n.Retry("GET", "/-/history/config/secret?at="+leaked.UTC().Format(time.RFC3339Nano), "").Expect(409))
	must(t, n.Retry("DELETE", "/-/history-prefixes?prefix=config/", "").Expect(200))
}
