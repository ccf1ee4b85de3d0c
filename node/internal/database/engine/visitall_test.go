package engine

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
)

func TestAnUnknownOutcomeInOneDatabaseOverridesAnEarlierRejection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unknown := &replication.QuorumError{Written: replication.WrittenUnknown}
		errs := []error{store.ErrContended, unknown}
		_, err := VisitAll([]int{0, 1}, func(i int) (int, error) {
			time.Sleep(time.Duration(i+1) * time.Second) // on the fake clock
			return 0, errs[i]
		})
		if err != unknown {
			t.Errorf("got %v, want the unknown outcome", err)
		}
	})
}
