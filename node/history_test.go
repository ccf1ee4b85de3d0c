package node

import (
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/replication"
)

// BenchmarkHistory compares the writes of one node without the recorder, of keys without history, and of keys with it.
func BenchmarkHistory(b *testing.B) {
	n := run(b, Config{})
	if _, err := n.AdminClient(b).EnableHistory(b.Context(), "config/", client.HistoryLimits{}); err != nil {
		b.Fatal(err)
	}
	for _, test := range []struct {
		name, key string
		backend   access.Backend
	}{{"without recorder", "other/k", n.replication}, {"other key", "other/k", n.history}, {"recorded", "config/k", n.history}} {
		b.Run(test.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := test.backend.Write(b.Context(), replication.Write{Key: test.key, Value: []byte("v")}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
