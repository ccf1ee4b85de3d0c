package lockstate

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWitnessWaitsOneTTLAfterADelete(t *testing.T) {
	const s = time.Second
	// held returns a semaphore whose key expires after the given time, unless that is 0.
	held := func(expiry time.Duration, ttls ...time.Duration) func() State {
		return func() State {
			state := New(3)
			for i, ttl := range ttls {
				state.Places[i].Holder = &Holder{ID: "other", TTL: Duration(ttl)}
			}
			if expiry != 0 {
				state.Expiry = time.Now().Add(expiry)
			}
			return state
		}
	}
	free := held(0)
	missing := func() State { return Missing(3) }
	for name, row := range map[string]struct {
		seen []func() State // one per second
		want time.Duration  // from the last one
	}{
		"never held":             {[]func() State{missing}, 0},
		"only seen free":         {[]func() State{free, missing}, 0},
		"deleted":                {[]func() State{held(70*s, 10*s), missing}, 10 * s},
		"still missing":          {[]func() State{held(70*s, 10*s), missing, missing}, 9 * s},
		"longest TTL":            {[]func() State{held(70*s, 5*s, 20*s, 10*s), missing}, 20 * s},
		"expired":                {[]func() State{held(s, 10*s), missing}, 0},
		"expires while missing":  {[]func() State{held(2*s, 10*s), missing, missing, missing}, 8 * s},
		"renewed":                {[]func() State{held(s/2, 10*s), held(70*s, 10*s), missing}, 10 * s},
		"no expiry time":         {[]func() State{held(0, 10*s), missing}, 10 * s},
		"clock is ahead":         {[]func() State{held(-time.Hour, 10*s), missing}, 10 * s},
		"unseen next holder":     {[]func() State{held(70*s, 10*s), free, missing}, 10 * s},
		"taken by a newcomer":    {[]func() State{held(70*s, 10*s), missing, held(70*s, s), free}, 8 * s},
		"deleted twice":          {[]func() State{held(70*s, 10*s), missing, held(70*s, s), missing}, 8 * s},
		"freed by an operator":   {[]func() State{held(70*s, 10*s), missing, free}, 0},
		"released, not deleted":  {[]func() State{held(70*s, 10*s), free}, 0},
		"missing for a full TTL": {[]func() State{held(70*s, s), missing, missing}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var w Witness
			for _, state := range row.seen {
				time.Sleep(s)
				w = w.After(new(state()))
			}
			if at, mustWait := w.FreeAt(); max(0, time.Until(at)) != row.want || mustWait != (row.want > 0) {
				t.Errorf("%s: got a wait of %v (%t), want %v", name, time.Until(at), mustWait, row.want)
			}
		})
	}
}
