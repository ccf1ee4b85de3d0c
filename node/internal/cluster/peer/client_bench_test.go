package peer

import (
	"net/http/httptest"
	"testing"

	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
)

// BenchmarkPeerWrite is what one record costs from node to node, both on the same machine.
func BenchmarkPeerWrite(b *testing.B) {
	config := fakes()
	config.Self = idB
	config.Replica = &fakeReplica{write: func(records []replication.Record) []replication.Outcome {
		outcomes := make([]replication.Outcome, len(records))
		for i := range records {
			outcomes[i].Current = records[i].Meta()
		}
		return outcomes
	}}
	server := httptest.NewUnstartedServer(nil)
	server.Config = web.NewServer(newAnswering(config), nil).Server
	server.Start()
	defer server.Close()
	p := askerOf(server.Listener.Addr().String, &fakeNews{stamp: "s1"}, config.Clock)
	defer p.Close()
	records := []replication.Record{{Key: "foo", Version: someVersion(1), ContentType: "text/plain", Value: make([]byte, 256)}}
	b.ReportAllocs()
	b.SetParallelism(32)
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if _, err := p.Write(b.Context(), idB, records); err != nil {
				b.Error(err)
				return
			}
		}
	})
}
