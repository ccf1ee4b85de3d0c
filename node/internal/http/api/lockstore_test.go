package api

import (
	"errors"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/service/lockstate"
	"github.com/protocol7/snakes/replication"
)

// outdatedWall is a coordinator whose agreed wall time is not current.
type outdatedWall struct{ *fakeCoordinator }

func (outdatedWall) AgreedWall() (time.Time, time.Duration, bool) { return time.Unix(1, 0), 0, false }

func TestLockWritesUseTheTimeOfTheCluster(t *testing.T) {
	const hour = time.Hour
	var missing replication.Record
	held := replication.Record{
		Version: someVersion(1), Ends: (2 * hour).Milliseconds(), Value: []byte(`{"token":7,"holder":{"id":"me","ttl":"1h"}}`),
	}
	grant := func(s *lockstate.State) { s.Grant(&s.Place, lockstate.Holder{ID: "me", TTL: lockstate.Duration(hour)}) }
	renew := func(s *lockstate.State) { s.Renew("me") }
	release := func(s *lockstate.State) { s.FreePlace("me") }
	hint := func(s *lockstate.State) { s.Awaited = true }
	for name, row := range map[string]struct {
		current replication.Record
		change  func(*lockstate.State)
		clock   string
		token   int64 // 0 if the write is rejected
		ends    time.Duration
	}{
		"first grant":            {missing, grant, "", hour.Microseconds() + 1, 2*hour + time.Minute},
		"later grant":            {held, grant, "", hour.Microseconds(), 2*hour + time.Minute},
		"hint for a missing key": {missing, hint, "", hour.Microseconds(), hour + time.Minute},
		"grant, outdated wall":   {missing, grant, "outdated", 0, 0},
		"renewal, outdated wall": {held, renew, "outdated", 7, 2*hour + time.Minute},
		"renewal, unknown time":  {held, renew, "unknown", 0, 0},
		"release, unknown time":  {held, release, "unknown", 7, 2 * hour},
	} {
		config, coordinator := fakes()
		coordinator.sinceEpoch = hour
		switch row.clock {
		case "outdated":
			config.Coordinator = outdatedWall{coordinator}
		case "unknown":
			coordinator.noTime = replication.ErrClusterTimeUnknown
		}
		s, _ := parseLock(row.current)
		next, write, err := lockStore{api: New(config.Config), key: "job"}.apply(&s, row.current, func(s *lockstate.State) bool {
			row.change(s)
			return true
		})
		if row.token == 0 {
			if write || !errors.Is(err, replication.ErrClusterTimeUnknown) {
				t.Errorf("%s: got %s and %v, want a rejection", name, next.Value, err)
			}
		} else if !write || s.Token != row.token || next.Ends != row.ends.Milliseconds() {
			t.Errorf("%s: got %s until %d ms, and %v; want token %d until %v", name, next.Value, next.Ends, err, row.token, row.ends)
		} else if left := time.Until(s.Expiry); row.clock != "unknown" && (left-(row.ends-hour)).Abs() > 30*time.Second {
			t.Errorf("%s: the state expires in %v, want %v", name, left, row.ends-hour)
		}
	}
}
