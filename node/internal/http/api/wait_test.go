package api

import (
	"testing"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/replication"
)

// Until its tombstone is written, a read reports an expired value as missing, with the version of the value.
func TestAWaitingReadDoesNotTakeAnExpiredValueForADelete(t *testing.T) {
	config, coordinator := fakes()
	expired := someVersion(7)
	config.Store.(*fakeStore).version = expired
	coordinator.get = func(string, replication.Level) (replication.Record, replication.Receipt, error) {
		return replication.Record{}, replication.Receipt{Version: expired}, replication.ErrNotFound
	}
	config.Limits.Watches = backpressure.NewLimiter(1)
	config.Limits.Watches.For(nil).TryAcquire(1) // a request that tries to wait now gets 503
	a := start(t, config).Request("GET", "/foo?wait=1h", "", "If-None-Match", formatETag(expired))
	if tag := a.Header.Get("ETag"); a.StatusCode != 404 || tag != "" {
		t.Errorf("got %d with the ETag %q, want 404 without one", a.StatusCode, tag)
	}
}
