package replication_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// The machines are suspended after the replicas have reported a value, and a renewal arrives meanwhile.
func TestRepliesFromBeforeAPauseDoNotExpireARenewedKey(t *testing.T) {
	for name, sees := range lookups {
		slept := new(atomic.Int64)
		runInCluster(t, name, "abc", setup{slept: slept}, func(t *testing.T, cl cluster) {
			value := record("k", "v", at(0))
			value.Ends = time.Now().Add(100 * time.Millisecond).UnixMilli()
			cl.put(t, "abc", value)
			renewed := record("k", "v", at(1))
			renewed.Ends = time.Now().Add(time.Hour).UnixMilli()
			pause := sync.OnceFunc(func() {
				cl.put(t, "bc", renewed)
				slept.Add(int64(1200 * time.Millisecond))
			})
			cl["a"].peers.lost = func(context.Context, string, string) error {
				time.Sleep(soon)
				pause()
				return nil
			}
			if !sees(t, cl, "a") {
				t.Error("the key is reported as missing, although it was renewed in time")
			}
		})
	}
}

func TestRepeatedPausesDoNotShiftWallTime(t *testing.T) {
	slept := new(atomic.Int64)
	inCluster(t, "abc", setup{slept: slept}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.syncer(t)
		time.Sleep(5 * time.Second)
		for range 3 {
			requests := map[string]replication.Status{"b": cl["b"].Replica.OwnStatus(), "c": cl["c"].Replica.OwnStatus()}
			slept.Add(int64(1500 * time.Millisecond))
			for id, request := range requests {
				a.Monitor.HandleExchange(id, request)
			}
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(5 * time.Second)
		now := a.Replica.Time.Now().UnixMilli()
		if shift := a.Replica.Time.ToWall(now) - now; shift != 0 {
			t.Errorf("wall time is shifted by %d ms, want 0", shift)
		}
	})
}
