package replication_test

import (
	"testing"
	"time"
)

func TestMajorityDistanceIgnoresLoad(t *testing.T) {
	const far = 30 * time.Millisecond
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.spoil("ab", takes(soon))
		cl.spoil("c", takes(far))
		cl["c"].peers.set("ab", takes(far))
		cl.run(t)
		time.Sleep(10 * time.Second)
		if _, isSettled := cl["c"].Monitor.MajorityDistance(); isSettled {
			t.Error("the distance is settled after ten seconds")
		}
		cl["a"].peers.set("bc", takes(10*far))
		time.Sleep(5 * time.Minute)
		for id, want := range map[string]time.Duration{"a": soon, "b": soon, "c": far} {
			if got, isSettled := cl[id].Monitor.MajorityDistance(); got != want || !isSettled {
				t.Errorf("%s: got %v and %v, want %v and true", id, got, isSettled, want)
			}
		}
	})
}
