package extent

import (
	"context"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestRunsAreFoundInDiskOrder(t *testing.T) {
	got := findRuns([]Extent{{21, 22}, {}, {2, 3}, {10, 11}, {20, 21}, {}, {1, 2}, {3, 4}})
	if want := [][]int{{6, 2, 7}, {4, 0}}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestForEachFollowsItsConcurrencyUntilCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limit, finished atomic.Int32
		limit.Store(1)
		time.AfterFunc(2500*time.Millisecond, func() { limit.Store(5) })
		ctx, cancel := context.WithTimeout(t.Context(), 4500*time.Millisecond)
		defer cancel()
		forEach(ctx, make([]int, 100), func() int { return int(limit.Load()) }, func(int) {
			time.Sleep(time.Second)
			finished.Add(1)
		})
		if got := finished.Load(); got != 3*1+2*5 {
			t.Errorf("%d tasks have finished, want 13", got)
		}
	})
}
