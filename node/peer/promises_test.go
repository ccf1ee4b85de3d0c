package peer

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/replication"
)

func TestOnlyPeersThatSupportItReceiveTheRepairFlag(t *testing.T) {
	for _, isSupported := range []bool{false, true} {
		p := newPair(t)
		p.asking.Supports = func(_ string, f membership.Feature) bool {
			return isSupported && f == membership.RepairPromises
		}
		received := make(chan bool, 1)
		p.replica.fences = func(requests []replication.PromiseRequest) []replication.Outcome {
			received <- requests[0].IsRepair
			return []replication.Outcome{{Err: replication.ErrNotFound}}
		}
		sent := []replication.PromiseRequest{{Key: "foo", Version: someVersion(1), IsRepair: true}}
		_, err := answerOf(within(t, time.Minute), func(callback func([]replication.Outcome, error)) replication.Call {
			return p.asking.BeginPromises(idB, sent, callback)
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := <-received; got != isSupported {
			t.Errorf("got IsRepair=%t, want %t", got, isSupported)
		}
	}
}
