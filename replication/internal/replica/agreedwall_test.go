package replica

import (
	"testing"
	"time"
)

func TestAgreedOffsetFollowsOnlyAMajority(t *testing.T) {
	const last = 5
	for name, row := range map[string]struct {
		offsets  []time.Duration
		majority int
		want     time.Duration
	}{
		"single node":           {[]time.Duration{9}, 1, 9},
		"isolated":              {[]time.Duration{9}, 2, last},
		"one of two is ahead":   {[]time.Duration{9, last}, 2, last},
		"one of two is behind":  {[]time.Duration{last, 1}, 2, last},
		"both are ahead":        {[]time.Duration{9, 8}, 2, 8},
		"both are behind":       {[]time.Duration{1, 2}, 2, 2},
		"three clocks":          {[]time.Duration{9, 1, 7}, 2, 7},
		"two of five are wrong": {[]time.Duration{1, last, 1}, 3, last},
	} {
		if got, ok := followMajority(last, row.offsets, row.majority); got != row.want || ok != (name != "isolated") {
			t.Errorf("%s: got %d, %v; want %d", name, got, ok, row.want)
		}
	}
}

func TestSavedTimeWithAndWithoutAgreedOffset(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"1767323045000 2000 60000 boot":       2 * time.Second, // as release 1.9.0 writes it
		"1767323045000 2000 60000 boot -3000": -3 * time.Second,
	} {
		if got, err := parseSavedTime([]byte(text)); err != nil || got.agreedAhead != want || got.boot != "boot" {
			t.Errorf("%q: got %+v, %v", text, got, err)
		}
	}
}
