package disk

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
)

// nowWall returns the wall time, after moving the fake clock so that it differs from the last result.
func nowWall() int {
	time.Sleep(time.Millisecond)
	return int(time.Now().UnixNano())
}

// promiseFrequently makes a promise every millisecond, each for a different key, and returns the
// ballots.
func promiseFrequently(t *testing.T, s *Store, n int) (walls []int) {
	t.Helper()
	for i := range n {
		walls = append(walls, nowWall())
		mustPromise(t, s, fmt.Sprint("k", i), walls[i])
	}
	return walls
}

// cutPower simulates a power cut, and opens a store on the surviving files.
func cutPower(t *testing.T, files *memFS) *Store {
	t.Helper()
	return mustOpen(t, tiny(files.clone().cut(0)))
}

func TestFrequentPromisesShareASyncAndSurviveAPowerCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files, syncs := newMemFS(), 0
		cfg := tiny(files)
		cfg.Synced = func(time.Duration) { syncs++ }
		s := mustOpen(t, cfg)
		syncs = 0
		walls := promiseFrequently(t, s, 1000)
		if want := 1 + int(time.Second/promiseAhead); syncs != want {
			t.Errorf("the promises of one second took %d syncs, want %d", syncs, want)
		}
		if isRefused(s, "other", walls[0]) {
			t.Error("the running store enforces the horizon for a key without a promise")
		}
		s = cutPower(t, files)
		if floor, err := s.RegisterOrigin(7); err != nil || floor.Wall <= int64(walls[999]) {
			t.Errorf("the clock would start at %v, below the horizon: %v", floor, err)
		}
		time.Sleep(replication.FenceTime - 1)
		for i, wall := range walls {
			if !isRefused(s, fmt.Sprint("k", i), wall-1) {
				t.Fatalf("promise %d was lost", i)
			}
		}
		if _, err := s.Promise("k999", at(walls[999])); err == nil {
			t.Error("a ballot was promised twice")
		}
		if isRefused(s, "later", walls[999]+int(promiseAhead)+1) {
			t.Error("the horizon is too far ahead")
		}
		time.Sleep(time.Nanosecond)
		if isRefused(s, "old", 5) {
			t.Error("the horizon outlasts FenceTime")
		}
	})
}

func TestInfrequentPromisesLeaveNoHorizon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files, s := openTiny(t)
		for i := range 3 {
			mustPromise(t, s, fmt.Sprint("k", i), nowWall())
			time.Sleep(promiseAhead)
		}
		if s = cutPower(t, files); !isRefused(s, "k2", 5) || isRefused(s, "other", 5) {
			t.Error("want only the promised keys to reject an old record")
		}
	})
}

func TestFastClockDoesNotMoveTheHorizon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files, s := openTiny(t)
		promiseFrequently(t, s, 3)
		future := nowWall() + int(time.Hour)
		mustPromise(t, s, "future", future)
		s = cutPower(t, files)
		if !isRefused(s, "future", future-1) {
			t.Error("a promise above the horizon was lost")
		}
		if isRefused(s, "other", nowWall()+int(promiseAhead)) {
			t.Error("the horizon followed the fast clock")
		}
	})
}

// Ballots from a slow clock stay below an old horizon, whose segment must then not be removed.
func TestHorizonIsKeptWhilePromisesRelyOnIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files, s := openTiny(t)
		slow := promiseFrequently(t, s, 2)[1]
		for n := range 200 {
			time.Sleep(replication.FenceTime / 20)
			mustPromise(t, s, fmt.Sprint("slow", n), slow)
			time.Sleep(promiseAhead)
			mustPromise(t, s, "filler", nowWall())
			if n%10 == 0 && !isRefused(cutPower(t, files), fmt.Sprint("slow", max(0, n-15)), slow-1) {
				t.Fatalf("a recent promise was lost in round %d", n)
			}
		}
	})
}

func TestGracefulRestartKeepsExactlyThePromises(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files, s := openTiny(t)
		walls := promiseFrequently(t, s, 100)
		must(t, s.Close())
		s = mustOpen(t, tiny(files))
		for i, wall := range walls {
			if key := fmt.Sprint("k", i); !isRefused(s, key, wall-1) || isRefused(s, key, wall) {
				t.Fatalf("promise %d has changed", i)
			}
		}
		if isRefused(s, "other", 5) {
			t.Error("a horizon is left")
		}
	})
}

func TestCloseKeepsTheHorizonIfItLacksFileHandles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files, s := openTiny(t)
		walls := promiseFrequently(t, s, 100) // more than the open segment holds
		rejected := 0
		files.on = func(at step) error {
			if at.op == "create" && strings.Contains(at.name, promisesDir) {
				rejected++
				return syscall.EMFILE
			}
			return nil
		}
		if err := s.Close(); err != nil || rejected == 0 {
			t.Fatalf("got %v after %d rejected calls, want no error after at least one", err, rejected)
		}
		files.on = nil
		if !isRefused(mustOpen(t, tiny(files)), "k99", walls[99]-1) {
			t.Error("a promise was lost")
		}
	})
}

func TestGracefulRestartKeepsTheHorizonOfACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files, s := openTiny(t)
		walls := promiseFrequently(t, s, 10)
		files = files.clone().cut(0)
		must(t, mustOpen(t, tiny(files)).Close())
		if !isRefused(mustOpen(t, tiny(files)), "k9", walls[9]-1) {
			t.Error("a promise was lost")
		}
	})
}

// Releases before 1.2.0 replace an entry that decodeDrop rejects by a promise for all keys.
func TestHorizonIsNotAValidPromise(t *testing.T) {
	if key, _, err := decodeDrop(encodeHorizon(time.Now().UnixNano())); err == nil {
		t.Errorf("a horizon decodes as a promise for %q", key)
	}
}
