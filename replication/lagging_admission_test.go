package replication_test

import (
	"testing"
	"time"
)

func TestWritesAreHeldUpOnlyWhileAMajorityIsFast(t *testing.T) {
	const fast = time.Millisecond
	for name, row := range map[string]struct {
		b, c time.Duration
		want bool
	}{
		"no slow member":  {fast, fast, false},
		"one slow member": {fast, 60 * time.Millisecond, true},
		"equally slow":    {60 * time.Millisecond, 60 * time.Millisecond, false},
		"a slow majority": {300 * time.Millisecond, 900 * time.Millisecond, false},
	} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			a.peers.set("b", takes(row.b))
			a.peers.set("c", takes(row.c))
			a.commitFor(t, 30*row.c)
			if got := a.IsHeldUp(); got != row.want {
				t.Errorf("got %t, want %t; c has the pace %+v", got, row.want, a.Pace("c"))
			}
		})
	}
}
