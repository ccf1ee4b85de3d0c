package disk

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSyncsAreSlowOnlyIfAllRecentOnesAre(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		syncs []time.Duration // are repeated
		idle  time.Duration
		want  bool
	}{
		"local SSD":                  {[]time.Duration{ms / 10}, 0, false},
		"local SSD without CPU time": {[]time.Duration{20 * ms, ms / 10, 5 * ms, 50 * ms, 30 * ms}, 0, false},
		"network volume":             {[]time.Duration{3 * ms, ms}, 0, true},
		"network volume, no writes":  {[]time.Duration{3 * ms, ms}, activeTime, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				files, s := openNew(t)
				for i := range 5 * minSlowSyncs {
					files.on = func(next step) error {
						if next.op == "sync" && strings.HasPrefix(next.name, journalDir) {
							time.Sleep(c.syncs[i%len(c.syncs)])
						}
						return nil
					}
					apply(t, s, put("key", i+1, "value"))
				}
				files.on = nil
				time.Sleep(c.idle)
				if got := s.HasSlowSyncs(); got != c.want {
					t.Errorf("got %t, want %t", got, c.want)
				}
			})
		})
	}
}
