package disk

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/disk/internal/headroom"
	"github.com/protocol7/snakes/replication"
)

// inodeDisk is a store on a file system with a limited number of inodes.
type inodeDisk struct {
	*Store
	files         *memFS
	inodes, clock int
}

// openInodeDisk returns a store that has flushed the given number of keys with the prefix "old".
func openInodeDisk(t *testing.T, keys, freeInodes int) *inodeDisk {
	d := &inodeDisk{files: newMemFS(), inodes: 1 << 20}
	d.Store = mustOpen(t, Config{fs: d.files, segmentBytes: 1 << 20, querySpace: func() (Space, error) {
		return Space{Free: 1 << 40, Size: 1 << 40, Files: 1 << 20, FreeFiles: uint64(max(0, d.free()))}, nil
	}})
	apply(t, d.Store, d.records("old", keys, put)...)
	must(t, d.flush())
	d.inodes += freeInodes - d.free()
	d.freeSpace.invalidate()
	return d
}

func (d *inodeDisk) free() int {
	dirs, _ := d.files.List(keysDir)
	used := len(dirs)
	for _, dir := range dirs {
		names, _ := d.files.List(joinPath(keysDir, dir))
		used += len(names)
	}
	return d.inodes - used
}

type recordFunc func(key string, n int, value string) replication.Record

func deletion(key string, n int, _ string) replication.Record { return tombstone(key, n) }

func (d *inodeDisk) records(prefix string, count int, create recordFunc) (records []replication.Record) {
	for i := range count {
		d.clock++
		records = append(records, create(fmt.Sprint(prefix, i), d.clock, "value"))
	}
	return records
}

func TestPendingRemovalsAndOverwritesAreNotAShortage(t *testing.T) {
	for name, steps := range map[string][]recordFunc{
		"overwrite": {put}, "delete": {deletion}, "purge": {deletion}, "restore": {deletion, put},
	} {
		d := openInodeDisk(t, 3000, 1500)
		for _, create := range steps {
			records := d.records("old", 3000, create)
			apply(t, d.Store, records...)
			for i := 0; name == "purge" && i < len(records); i++ {
				_, err := d.Drop(records[i].Key, records[i].Version)
				must(t, err)
			}
		}
		must(t, d.logDrops())
		apply(t, d.Store, d.records("new", 1, put)...)
		if backlog, slack := d.flushBacklog(), d.flushSlack(); backlog != 3001 || slack != 1 || d.mustFlush() {
			t.Errorf("%s: got a backlog of %d and a slack of %v, want no flush and no hurry", name, backlog, slack)
		}
	}
}

func TestFlushDoesNotPauseWhenInodesRunLow(t *testing.T) {
	d := openInodeDisk(t, 3000, 1000)
	apply(t, d.Store, d.records("new", 800, put)...)
	if slack := d.flushSlack(); slack > 0 || !d.mustFlush() {
		t.Errorf("got a slack of %v, want a flush without pauses", slack)
	}
}

func TestBatchesLeaveReservedInodes(t *testing.T) {
	for want, create := range map[int]recordFunc{headroom.Files: put, headroom.Files / 2: writeBack} {
		for _, keys := range []int{0, 3000} { // without and with directories
			synctest.Test(t, func(t *testing.T) { // the cached free space does not expire
				d := openInodeDisk(t, keys, 300)
				for i, size := 0, 600; i < 80; i, size = i+1, max(5, size/4) {
					d.Apply(d.records(fmt.Sprintf("9/%d-", i), size, create))
					must(t, d.flush())
				}
				if free := d.free(); free < want || free > 3*headroom.Files {
					t.Errorf("after %d keys: %d inodes are free, want slightly more than %d", keys, free, want)
				}
			})
		}
	}
}

func TestWritesResumeWhileRemovalsRemain(t *testing.T) {
	for _, wasFull := range []bool{false, true} {
		d := openInodeDisk(t, 3000, 10)
		if wasFull && !errors.Is(d.findSpace(), replication.ErrDiskFull) {
			t.Fatal("the disk is not full")
		}
		apply(t, d.Store, d.records("old", 3000, deletion)...)
		apply(t, d.Store, d.records("new", 1, put)...)
		if backlog, free := d.flushBacklog(), d.free(); backlog < 2500 || free <= headroom.Files {
			t.Errorf("got a backlog of %d and %d free inodes, want only the necessary removals", backlog, free)
		}
	}
}

func TestHiddenQuotaAppliesDespiteReportedFreeSpace(t *testing.T) {
	d := openInodeDisk(t, 0, 10_000)
	apply(t, d.Store, d.records("new", 200, put)...)
	d.files.on = failsWith(syscall.ENOSPC, func(s step) bool { return strings.HasPrefix(s.name, keysDir+"/") })
	for _, attempt := range []func() error{d.flush, d.findSpace, d.findSpace} {
		if err := attempt(); !errors.Is(err, replication.ErrDiskFull) {
			t.Fatalf("got %v, want ErrDiskFull", err)
		}
	}
	d.files.on = nil
	must(t, d.findSpace())
}

// A write may replace a record while that record is being flushed.
func TestBacklogCountsTheMissingFiles(t *testing.T) {
	d := openInodeDisk(t, 0, 10_000)
	rapid.Check(t, func(t *rapid.T) {
		write := func() {
			for _, isDelete := range rapid.SliceOfN(rapid.Bool(), 0, 2).Draw(t, "deletes") {
				must(t, d.Apply(d.records("k", 1, map[bool]recordFunc{false: put, true: deletion}[isDelete]))[0].Err)
			}
		}
		write()
		if u := d.dirty.get("k0"); u != nil {
			_, err := d.flushFile("k0", u)
			must(t, err)
			write()
			d.dirty.remove("k0", u)
		}
		write()
		_, err := d.files.ReadFile(keyPath("k0"))
		isMissing := err != nil && d.Len() == 1
		if b := d.dirty.backlog(); isMissing != (b.Records-b.Removals-b.Overwrites == 1) {
			t.Fatalf("got %+v, but the file is missing: %t", b, isMissing)
		}
	})
}
