package node

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// BenchmarkKeyBrowser measures the latency of pages of the web UI's key browser on one node. It
// should not depend on the number of keys.
//
//	go test ./node -run '^$' -bench KeyBrowser -benchtime 100x -prefixed 1000000
func BenchmarkKeyBrowser(b *testing.B) {
	nodes := runCluster(b, Config{}, "a")
	applyRecords(b, nodes, *benchPrefixed, func(i int) replication.Record {
		return replication.Record{Key: fmt.Sprintf("1/app%02d:%07d", i%50, i), Value: []byte(`{"user":"ann"}`), ContentType: "text/plain"}
	})
	for nodes[0].store.Stats().Unfiled > 0 { // writing the files would slow down the requests
		time.Sleep(100 * time.Millisecond)
	}
	for _, page := range []struct{ name, query, want string }{
		{"root", "", "database 1"},
		{"folders", "db=1", "app49:"},
		{"keys", "prefix=1/app07:", "Next page"},
		{"flat", "flat=1&after=1/app30:", "Next page"},
	} {
		b.Run(page.name, func(b *testing.B) {
			for b.Loop() {
				response, err := http.Get("http://" + nodes[0].Address() + "/-/ui/keys?" + page.query)
				if err != nil {
					b.Fatal(err)
				}
				body, err := io.ReadAll(response.Body)
				response.Body.Close()
				if err != nil || !strings.Contains(string(body), page.want) {
					b.Fatalf("got %s, %v; want %q", body, err, page.want)
				}
			}
		})
	}
}
