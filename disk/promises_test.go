package disk

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func mustPromise(t *testing.T, s *Store, key string, wall int) {
	t.Helper()
	if _, err := s.Promise(key, at(wall)); err != nil {
		t.Fatalf("fence %s at %d: %v", key, wall, err)
	}
}

// isRefused reports whether a promise rejects a record of key at wall.
func isRefused(s *Store, key string, wall int) bool {
	return errors.Is(s.Apply([]replication.Record{put(key, wall, "v")})[0].Err, replication.ErrFenced)
}

// The segments that contain the promise must be removed too.
func TestPromiseHoldsForItsTimeAndIsThenForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files, s := openTiny(t)
		most := 0
		for n := range 200 {
			mustPromise(t, s, fmt.Sprint("k", n), 9)
			time.Sleep(replication.FenceTime / 20)
			if n >= 18 && !isRefused(s, fmt.Sprint("k", n-18), 5) {
				t.Fatalf("the fence of k%d was forgotten before its time", n-18)
			}
			most = max(most, s.promises.journal.Count())
		}
		if isRefused(s, "k0", 5) {
			t.Error("the first fence stands for ever")
		}
		if most > 8 { // of 1 KiB, each with some ten promises
			t.Errorf("there were %d segments", most)
		}
		time.Sleep(2 * replication.FenceTime)
		if isRefused(s, "k199", 5) || s.promises.any.Load() {
			t.Error("fences stand when all are old")
		}
		mustPromise(t, s, "last", 9)
		must(t, s.Close())
		s = mustOpen(t, tiny(files))
		time.Sleep(replication.FenceTime - 1)
		if !isRefused(s, "last", 5) {
			t.Error("a fence was forgotten when the store was opened")
		}
	})
}

// A node that may have made a promise must not help to break it.
func TestDamagedPromisesHoldForAllKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files, s := openTiny(t)
		for n := range 3 {
			mustPromise(t, s, "k", n+1)
			time.Sleep(promiseAhead) // so that each gets an entry
		}
		must(t, s.Close())
		segment := files.root.names[promisesDir].names["0000000000000001"]
		segment.data[100] ^= 1
		s = mustOpen(t, tiny(files))
		now := version.Version{Wall: time.Now().Add(time.Second).UnixNano(), Origin: 1, Counter: 1}
		if !isRefused(s, "other", 5) {
			t.Error("an old record is taken though fences were lost")
		}
		r := replication.Record{Key: "other", Version: now}
		if o := s.Apply([]replication.Record{r})[0]; o.Err != nil {
			t.Errorf("a new record: %v", o.Err)
		}
		for n := range 10 { // other keys get promises all the time
			b := version.Version{Wall: time.Now().Add(time.Second).UnixNano(), Origin: 1, Counter: 2}
			if _, err := s.Promise(fmt.Sprint("k", n), b); err != nil {
				t.Fatal(err)
			}
			time.Sleep(replication.FenceTime / 3)
		}
		if isRefused(s, "third", 5) {
			t.Error("what was lost keeps old records out for ever")
		}
	})
}

// The combined promise must reject every record that one of the originals rejected.
func TestPromisesAreMergedAboveTheirLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mustOpen(t, tiny(newMemFS()))
		now := int(time.Now().UnixNano())
		hour := int(time.Hour)
		mustPromise(t, s, "past", now-5)
		mustPromise(t, s, "future", now+hour)
		s.promises.mu.Lock()
		for n := range 5 * maxPromises / 2 {
			if n%maxPromises == 0 {
				time.Sleep(time.Second)
			}
			s.promises.addPromise(fmt.Sprint("k", n), at(now-5))
		}
		if got := len(s.promises.current.versions); got > maxPromises {
			t.Errorf("there are %d fences", got)
		}
		s.promises.mu.Unlock()
		if !isRefused(s, "past", now-6) || !isRefused(s, "future", now+hour-1) {
			t.Error("a fence was forgotten")
		}
		if isRefused(s, "other", now+hour) {
			t.Error("a new record is kept out")
		}
	})
}

func TestDamagedRecordIsRepairedDespiteAPromise(t *testing.T) {
	_, s := openTiny(t)
	apply(t, s, put("k", 1, "v"))
	mustPromise(t, s, "k", 3)
	e, _ := s.index.Find("k")
	s.markDamaged(e, errors.New("of a test"))
	if _, err := s.Promise("k", at(5)); !errors.Is(err, replication.ErrDamaged) {
		t.Errorf("fence of a damaged record: got %v", err)
	}
	if !isRefused(s, "k", 2) {
		t.Error("a damaged record gives way below the fence")
	}
	apply(t, s, put("k", 1, "v"))
	if r, err := s.Get("k"); err != nil || r.Version != at(1) {
		t.Errorf("mended record: got %v, %v", r.Version, err)
	}
}

// The test makes each step in turn run out of file handles.
func TestPromiseWithoutFileHandlesDoesNotFailTheStore(t *testing.T) {
	for failing, failed := 1, true; failed; failing++ {
		files, s := openTiny(t)
		steps := 0
		files.onRead = func(name string) error {
			if strings.HasPrefix(name, promisesDir) {
				if steps++; steps == failing {
					return syscall.EMFILE
				}
			}
			return nil
		}
		_, err := s.Promise("k", at(2))
		if failed = steps >= failing; failed && !errors.Is(err, syscall.EMFILE) {
			t.Errorf("step %d: got %v, want EMFILE", failing, err)
		}
		mustPromise(t, s, "k", 3)
		if err := s.Writable(); err != nil || !isRefused(s, "k", 2) {
			t.Errorf("step %d: got %v, want a fence that stands and no error", failing, err)
		}
	}
}
