package disk

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/protocol7/snakes/disk/internal/headroom"
	"github.com/protocol7/snakes/replication"
)

// openFilled returns a store whose disk another process has filled completely.
func openFilled(t *testing.T, isNeeded bool) *Store {
	files := newMemFS()
	space := Space{Free: 1 << 30, Size: 1 << 30}
	s := mustOpen(t, Config{
		fs: files, segmentBytes: 1 << 20,
		querySpace: func() (Space, error) { return space, nil },
	})
	s.LimitReserve(func() bool { return isNeeded })
	apply(t, s, put(headKey, 1, "head"))
	_, err := s.Promise(headKey, at(2))
	must(t, errors.Join(err, s.prepareSegment()))
	space.Free = 0
	s.freeSpace.invalidate()
	files.on = func(next step) error {
		if files.needsRoom(next) {
			return syscall.ENOSPC
		}
		return nil
	}
	return s
}

func TestNewStoreCanPromiseOnAFullDisk(t *testing.T) {
	files := newMemFS()
	s := mustOpen(t, Config{fs: files, segmentBytes: 1 << 20, noGoroutines: true})
	files.on = func(next step) error {
		if files.needsRoom(next) {
			return syscall.ENOSPC
		}
		return nil
	}
	_, err := s.Promise(headKey, at(1))
	must(t, err)
}

func isRejectedAsFull(s *Store, r replication.Record) bool {
	return errors.Is(s.Apply([]replication.Record{r})[0].Err, replication.ErrDiskFull)
}

func TestHeadsDoNotUseTheReserveWhileOtherMembersHaveSpace(t *testing.T) {
	s := openFilled(t, false)
	for n := 3; !isRejectedAsFull(s, put(headKey, n, fmt.Sprintf("%020000d", n))); n++ {
	}
	s.LimitReserve(func() bool { return true })
	apply(t, s, put(headKey, 1000, strings.Repeat("h", int(s.segmentBytes/2))))
}

func TestReserveStopsCommitsBeforeRepairsAndDeletes(t *testing.T) {
	for _, size := range []int{20 << 10, 400 << 10} { // up to half a segment, like the usual limit of a head
		s := openFilled(t, true)
		head := func(n int) replication.Record { return put(headKey, n, fmt.Sprintf("%0*d", size, n)) }
		n := 3
		for ; ; n++ {
			if _, err := s.Promise(headKey, at(n)); errors.Is(err, replication.ErrDiskFull) {
				break
			}
			apply(t, s, head(n)) // a promised head must fit
		}
		if committed := int64((n - 3) * size); committed < s.segmentBytes {
			t.Errorf("heads of %d bytes: only %d bytes were committed", size, committed)
		}
		if size == 20<<10 {
			apply(t, s, head(n)) // a read repair needs no promise
		}
		for n++; !isRejectedAsFull(s, head(n)); n++ {
		}
		apply(t, s, tombstone("ordinary", n+1))
	}
}

func TestReadRepairsGetPromisesForAsLongAsTheirHeadsFit(t *testing.T) {
	s := openFilled(t, true)
	n := 3
	for _, isRepair := range []bool{false, true} {
		first := n
		for ; ; n++ {
			promise := replication.PromiseRequest{Key: headKey, Version: at(n), IsRepair: isRepair}
			if errors.Is(s.PromiseAll([]replication.PromiseRequest{promise})[0].Err, replication.ErrDiskFull) {
				break
			}
			apply(t, s, put(headKey, n, fmt.Sprintf("%020000d", n)))
		}
		if n-first < 5 {
			t.Errorf("got %d promises with IsRepair=%t, want at least 5", n-first, isRepair)
		}
	}
}

func TestNewDataStaysOutOfTheReserve(t *testing.T) {
	s := openFilled(t, true)
	value := strings.Repeat("v", 1000)
	if !isRejectedAsFull(s, put("ordinary", 3, value)) {
		t.Error("an ordinary value was not rejected")
	}
	stored := int64(0)
	for n := 4; n < 100; n++ {
		if !isRejectedAsFull(s, writeBack(fmt.Sprint("9/", n), n, value)) {
			stored += int64(len(value)) + headroom.FileOverhead
		}
	}
	if stored == 0 || stored > s.segmentBytes/4 {
		t.Errorf("write-backs have added %d bytes, want some, and at most a quarter of a segment", stored)
	}
	apply(t, s, writeBack("9/4", 100, "shorter"), put(headKey, 101, "head"))
}
