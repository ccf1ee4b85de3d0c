package disk

import (
	"slices"
	"testing"
	"testing/synctest"

	"pgregory.net/rapid"
)

// Callers lock random keys, in any order and with duplicates, and unlock in a random order. A caller
// must hold its lock exactly when no earlier caller that is still there shares a key with it.
func TestKeyLocksAreGrantedInTheOrderOfArrival(t *testing.T) {
	type caller struct {
		keys []string
		lock *keyLock // nil while it waits
	}
	keys := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c", "d", "e"}), 0, 4)
	rapid.Check(t, func(r *rapid.T) {
		arrivals := rapid.SliceOfN(keys, 1, 12).Draw(r, "keys")
		choices := rapid.SliceOfN(rapid.IntRange(0, 99), 24, 24).Draw(r, "choices")
		synctest.Test(t, func(t *testing.T) {
			var locks keyLocks
			var callers []*caller
			for step := 0; len(arrivals)+len(callers) > 0; step++ {
				if len(callers) == 0 || len(arrivals) > 0 && choices[step]%3 > 0 {
					c := &caller{keys: arrivals[0]}
					arrivals = arrivals[1:]
					callers = append(callers, c)
					go func() { c.lock = locks.lock(c.keys...) }()
				} else {
					i := choices[step] % len(callers)
					for callers[i].lock == nil {
						i--
					}
					callers[i].lock.unlock()
					callers = slices.Delete(callers, i, i+1)
				}
				synctest.Wait()
				var taken []string
				for _, c := range callers {
					mustWait := slices.ContainsFunc(c.keys, func(key string) bool { return slices.Contains(taken, key) })
					if (c.lock == nil) != mustWait {
						t.Fatalf("%v after %v: waits: got %t, want %t", c.keys, taken, c.lock == nil, mustWait)
					}
					for i, key := range c.keys {
						if c.lock != nil && c.lock.first[i] != slices.Index(c.keys, key) {
							t.Fatalf("%v: got first occurrences %v", c.keys, c.lock.first)
						}
					}
					taken = append(taken, c.keys...)
				}
			}
			if len(locks.last) > 0 {
				t.Errorf("%d keys are left", len(locks.last))
			}
		})
	})
}
