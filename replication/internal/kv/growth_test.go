package kv

import (
	"testing"

	"github.com/protocol7/snakes/replication/version"
)

func TestAddsDataDetectsGrowth(t *testing.T) {
	v := version.Version{Origin: 1, Counter: 1}
	value := func(size, ends int64) Meta { return Meta{Version: v, Size: size, Ends: ends} }
	tombstone := Meta{Version: v, Deleted: true}
	for name, test := range map[string]struct {
		current, next Meta
		want          bool
	}{
		"new key":                      {Meta{}, value(0, 0), true},
		"deleted key":                  {tombstone, value(0, 0), true},
		"delete":                       {value(5, 0), tombstone, false},
		"delete of a missing key":      {Meta{}, tombstone, false},
		"first TTL":                    {value(5, 0), value(5, 100), false},
		"TTL removed":                  {value(5, 100), value(5, 0), false},
		"shorter value":                {value(5, 0), value(4, 0), false},
		"longer value":                 {value(5, 0), value(6, 0), true},
		"longer value with a new TTL":  {value(5, 0), value(6, 100), true},
		"longer value with its TTL":    {value(5, 100), value(6, 100), true},
		"renewal that gains a digit":   {value(170, 100), value(171, 200), false},
		"renewal that needs a new KiB": {value(1024, 100), value(1025, 200), true},
	} {
		if got := test.next.AddsData(test.current); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}
