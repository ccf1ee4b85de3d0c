package access

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/token"
)

// growingStore has a usage that the test sets.
type growingStore struct {
	LocalStore
	bytes int64
}

func (s *growingStore) Usage(string) disk.Usage { return disk.Usage{Bytes: s.bytes} }

func TestAWriteBackAfterAMeasurementCountsTowardsTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // no time passes, so the measurement never becomes outdated
		store := new(growingStore)
		policy := NewQuotas(store, hclog.NewNullLogger()).Policy(token.Grant{Role: token.Write, MaxSize: 100})
		// The second transaction causes a measurement, which does not show the first one.
		if err := errors.Join(policy.CheckGrowth(60, 0, false), policy.CheckGrowth(40, 60, false)); err != nil {
			t.Fatal(err)
		}
		store.bytes = 100
		if err := policy.CheckGrowth(1, 0, false); !errors.Is(err, errkind.ErrQuota) {
			t.Errorf("got %v, want a rejection at the limit", err)
		}
	})
}
