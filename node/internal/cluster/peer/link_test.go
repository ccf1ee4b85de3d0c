package peer

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/replication"
)

// A fetch request is small, but its response may hold a value of the maximum size.
func TestFetchesHaveTheTimeOfTheLargestValue(t *testing.T) {
	ctx, cancel := asker(t, "").asking.newLink(idB).fetches.newContext(keySize("foo"))
	defer cancel()
	deadline, _ := ctx.Deadline()
	if left, want := time.Until(deadline), replication.DefaultTimeout+replication.TransferTime(backup.MaxValue); left < want {
		t.Errorf("got %v, want what a read has, %v", left, want)
	}
}
