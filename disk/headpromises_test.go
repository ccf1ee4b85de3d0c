package disk

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

const testHead = replication.HeadPrefix + "9"

// outlastPromises makes other promises until the current ones have expired and their segments are gone.
func outlastPromises(t *testing.T, s *Store) {
	t.Helper()
	for n := range 100 {
		time.Sleep(replication.FenceTime / 10)
		mustPromise(t, s, fmt.Sprint("filler", n), nowWall())
	}
}

func TestPromiseForAHeadNeverExpires(t *testing.T) {
	for name, promise := range map[string]func(*testing.T, *Store) (wall int){
		"a single ballot from a fast clock": func(t *testing.T, s *Store) int {
			wall := nowWall() + int(time.Hour)
			mustPromise(t, s, testHead, wall)
			return wall
		},
		"frequent ballots, which a horizon covers": func(t *testing.T, s *Store) (wall int) {
			for range 20 {
				wall = nowWall()
				mustPromise(t, s, testHead, wall)
			}
			return wall
		},
		"a ballot below the horizon for all keys": func(t *testing.T, s *Store) int {
			promiseFrequently(t, s, 3)
			wall := nowWall()
			mustPromise(t, s, testHead, wall)
			return wall
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				files, s := openTiny(t)
				wall := promise(t, s)
				mustPromise(t, s, "ordinary", wall)
				crashedEarly := cutPower(t, files)
				outlastPromises(t, s)
				crashedLate := cutPower(t, files)
				must(t, s.Close())
				stores := map[string]*Store{
					"an early crash": crashedEarly, "a late crash": crashedLate, "a restart": mustOpen(t, tiny(files)),
				}
				for after, s := range stores {
					outlastPromises(t, s)
					if !isRefused(s, testHead, wall-1) {
						t.Errorf("after %s, the promise for the head is gone", after)
					}
					if isRefused(s, "ordinary", wall-1) {
						t.Errorf("after %s, the promise for an ordinary key has not expired", after)
					}
				}
			})
		})
	}
}

func TestFrequentPromisesForAHeadShareASync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		syncs := 0
		cfg := tiny(newMemFS())
		cfg.Synced = func(time.Duration) { syncs++ }
		s := mustOpen(t, cfg)
		syncs = 0
		for range 1000 {
			mustPromise(t, s, testHead, nowWall())
		}
		if want := 1 + int(time.Second/promiseAhead); syncs != want {
			t.Errorf("the promises of one second took %d syncs, want %d", syncs, want)
		}
	})
}

func TestWriteBackDoesNotRaiseTheClockFloor(t *testing.T) {
	files, s := openTiny(t)
	_, err := s.RegisterOrigin(7)
	must(t, err)
	writeBack := put("9/key", 2000, "value")
	writeBack.Version.Timestamp = version.WriteBackAt(2000, version.ByClient)
	for _, outcome := range s.Apply([]replication.Record{put("ordinary", 1000, "value"), writeBack}) {
		must(t, outcome.Err)
	}
	crashed := cutPower(t, files)
	must(t, s.Close())
	for _, s := range []*Store{crashed, mustOpen(t, tiny(files))} {
		if floor, err := s.RegisterOrigin(8); err != nil || floor.Wall != 1000 {
			t.Errorf("got the floor %v, %v; want the timestamp of the ordinary write", floor, err)
		}
	}
}
