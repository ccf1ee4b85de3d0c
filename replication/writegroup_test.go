package replication_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

func TestWriteGroupSendsItsWritesInOneRound(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		const writers = 100
		const interval = 10 * time.Microsecond
		a := cl["a"]
		ctx, group := replication.NewWriteGroup(t.Context(), writers+1)
		began := time.Now()
		var running sync.WaitGroup
		for i := range writers {
			running.Go(func() {
				defer group.Leave()
				if receipt, err := a.Put(ctx, fmt.Sprint("k", i), []byte("v"), "", replication.LevelAll); receipt.Acks != 3 {
					t.Errorf("write %d: got %+v and %v, want 3 acknowledgements", i, receipt, err)
				}
			})
			time.Sleep(interval)
		}
		group.Leave() // the last member does not write
		running.Wait()
		wantTook(t, began, writers*interval)
		if got := a.peers.calls.all(); len(got) != 3 {
			t.Errorf("got the calls %v, want one probe and one write to each peer", got)
		}
		for i := range writers {
			cl.wantHeld(t, fmt.Sprint("k", i), "v", "abc")
		}
	})
}

func TestWriteGroupWaitsOnlyBrieflyForABlockedMember(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		ctx, _ := replication.NewWriteGroup(t.Context(), 3)
		for _, want := range []time.Duration{2 * time.Millisecond, 0} { // a released group holds nothing
			began := time.Now()
			if _, err := cl["a"].Put(ctx, "k", nil, "", replication.LevelAll); err != nil {
				t.Fatal(err)
			}
			wantTook(t, began, want)
		}
	})
}

func TestWriteGroupDoesNotWaitForMembersThatTrickleIn(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		const writers = 50
		ctx, _ := replication.NewWriteGroup(t.Context(), writers)
		var longest time.Duration
		var running sync.WaitGroup
		for i := range writers {
			running.Go(func() {
				began := time.Now()
				if _, err := cl["a"].Put(ctx, fmt.Sprint("k", i), nil, "", replication.LevelAll); err != nil {
					t.Error(err)
				}
				if i == 0 {
					longest = time.Since(began)
				}
			})
			time.Sleep(1500 * time.Microsecond)
		}
		running.Wait()
		if longest != 20*time.Millisecond {
			t.Errorf("the first write took %v, want 20 ms", longest)
		}
	})
}

func TestWriteGroupDoesNotDelayOtherWrites(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		ctx, _ := replication.NewWriteGroup(t.Context(), 2)
		var held sync.WaitGroup
		defer held.Wait()
		held.Go(func() { _, _ = cl["a"].Put(ctx, "held", nil, "", replication.LevelAll) })
		time.Sleep(time.Millisecond)
		began := time.Now()
		cl["a"].mustPut(t, "other", "v", replication.LevelAll)
		wantTook(t, began, 0)
	})
}
