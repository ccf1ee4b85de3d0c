package access

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/token"
)

// slowCache is a scope in which each step of eviction takes 100 ms, and frees a given number of bytes.
type slowCache struct {
	LocalStore
	bytes, freed int64
	obstacle     string
}

func (c *slowCache) Usage(string) disk.Usage { return disk.Usage{Bytes: c.bytes} }

func (c *slowCache) NoteWrite() {}

func (c *slowCache) Obstacle() string { return c.obstacle }

func (c *slowCache) Evict(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(100 * time.Millisecond):
		c.bytes -= c.freed
		return true
	}
}

func TestAWriteToAFullCacheWaitsBrieflyAndIsRejectedOnlyIfEvictionFails(t *testing.T) {
	const limit = 1 << 20
	for name, row := range map[string]struct {
		cache     slowCache
		wait      time.Duration
		rejection string
	}{
		"below the limit":   {slowCache{bytes: limit - 1}, 0, ""},
		"eviction succeeds": {slowCache{bytes: limit + 1, freed: 1}, 200 * time.Millisecond, ""},
		"eviction is slow":  {slowCache{bytes: limit}, maxEvictionWait, ""},
		"far behind":        {slowCache{bytes: limit + minOvershoot}, maxEvictionWait, "cannot keep up"},
		"an obstacle":       {slowCache{bytes: limit, obstacle: "Upgrade b first."}, 0, "Upgrade b first."},
	} {
		synctest.Test(t, func(t *testing.T) {
			quotas := NewQuotas(&row.cache, hclog.NewNullLogger())
			quotas.Cache = func(string) Cache { return &row.cache }
			policy := quotas.Policy(token.Grant{Role: token.Write, MaxSize: limit, Evict: true})
			began := time.Now()
			policy.AwaitEviction(t.Context())
			if waited := time.Since(began); waited != row.wait {
				t.Errorf("%s: waited for %v, want %v", name, waited, row.wait)
			}
			inTransaction := policy.CheckGrowth(1, 0, false)
			policy.meter.measured = time.Time{} // forgets the growth of the transaction
			_, ordinary := policy.reserve(1)
			for _, err := range []error{inTransaction, ordinary} {
				isRejected := errors.Is(err, errkind.ErrQuota) && strings.Contains(err.Error(), row.rejection)
				if isRejected != (row.rejection != "") {
					t.Errorf("%s: got %v, want %q", name, err, row.rejection)
				}
			}
		})
	}
}
