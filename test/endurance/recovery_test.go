//go:build system && linux

package endurance

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestVacatedMemberRejoinsOnceItsDiskWorks(t *testing.T) {
	binary := build(t)
	for name, story := range map[string]func(*workload){
		"full": func(w *workload) {
			fillDisk(w.testbed, lastMember)
			stop := cluster.Repeat(pace, func() { _ = w.volumes[lastMember].Fill(0) }) // takes what deletes free
			w.awaitVacancy("is full")
			stop()
			restartWith()(w.testbed, lastMember)
			w.awaitVacancy("is full")
			w.fillOtherDisksAndDelete()
			cluster.Must(w.t, w.volumes[lastMember].Empty())
		},
		"failed": func(w *workload) {
			w.limitFileSize(200_000)
			w.awaitVacancy("failed")
			w.limitFileSize(unix.RLIM_INFINITY)
		},
		"full of its own journal": func(w *workload) {
			w.fillWithValues(lastMember, 5)
			w.limitFileSize(200_000)
			w.awaitVacancy("failed")
			_, text, _ := strings.Cut(w.Node(lastMember).Log(), "once the disk works and has ")
			var neededMiB int64
			_, err := fmt.Sscan(text, &neededMiB)
			cluster.Must(w.t, errors.Join(err, w.volumes[lastMember].Fill((neededMiB-2)<<20)))
			w.limitFileSize(unix.RLIM_INFINITY)
		},
		"hung": func(w *workload) {
			hangDisk(w.testbed, lastMember)
			w.awaitVacancy("is not responding")
			cluster.Must(w.t, w.volumes[lastMember].Thaw())
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := startTestbed(t, binary, row{needsExt4: true, node: lastMember}).startWorkload(lastMember)
			story(w)
			w.awaitHealthy()
			w.checkNothingLost(0, lastMember)
			w.checkArchive()
		})
	}
}

// limitFileSize makes the writes of the last member fail beyond the given offset.
func (w *workload) limitFileSize(bytes uint64) {
	limit := unix.Rlimit{Cur: bytes, Max: unix.RLIM_INFINITY}
	cluster.Must(w.t, unix.Prlimit(w.Node(lastMember).PID(), unix.RLIMIT_FSIZE, &limit, nil))
}

// awaitVacancy stops the workload once the last member has been vacated, and explains why it does not serve.
func (w *workload) awaitVacancy(reason string) {
	w.awaitProblem("member-awaits-disk", "the disk of n2 "+reason, "MiB and", "inodes free")
	w.stop()
}

// fillOtherDisksAndDelete fills the two remaining disks one after the other, and checks that deleting keys
// makes the cluster accept values again.
func (w *workload) fillOtherDisksAndDelete() {
	value := strings.Repeat("v", 500_000)
	c := w.connect(0, "5")
	set := func() error {
		_, err := c.do("SET", w.newKey(), value)
		return err
	}
	for range 60 {
		w.Await(patience, "the cluster accepts values", set)
	}
	for node := range lastMember {
		w.Await(patience, "the disk is full", func() error {
			view, err := w.members(node)
			if err != nil || view.Disk.Full {
				return err
			}
			var space unix.Statfs_t
			cluster.Must(w.t, unix.Statfs(w.volumes[node].Dir, &space))
			reserved := int64(space.Bavail)*space.Bsize - int64(view.Disk.Free)
			cluster.Must(w.t, w.volumes[node].Fill(max(2<<20, reserved-100_000)))
			return errors.New("it still has space")
		})
	}
	w.Await(patience, "the keys are deleted", func() error {
		_, err := c.do("FLUSHDB")
		return err
	})
	w.Await(patience, "the cluster accepts values again", set)
	cluster.Must(w.t, errors.Join(w.volumes[0].Empty(), w.volumes[1].Empty()))
}

// checkArchive checks that the last member has rejoined only once, and has archived no tombstones.
func (w *workload) checkArchive() {
	archives, err := filepath.Glob(filepath.Join(w.Node(lastMember).Data, "aside", "*"))
	if err != nil || len(archives) != 1 {
		w.t.Fatalf("got the archives %v, %v; want one", archives, err)
	}
	cluster.Must(w.t, filepath.WalkDir(filepath.Join(archives[0], "keys"), func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && strings.Contains(readFile(w.t, path), " deleted=true") {
			return fmt.Errorf("%s is a tombstone", path)
		}
		return err
	}))
}

func TestOutOfMemoryNamesTheNodeThatBlocksPurging(t *testing.T) {
	w := &workload{testbed: startTestbed(t, build(t), row{})}
	c := w.connect(0, cartDB)
	keys, err := w.create(c, 1)
	cluster.Must(t, err)
	w.Node(lastMember).Kill()
	w.Await(patience, "a key is deleted", func() error {
		_, err := c.do("DEL", keys[0])
		return err
	})
	w.Await(patience, "the error names the node", func() error {
		_, err := w.create(c, 100)
		if !containsAll(fmt.Sprint(err), []string{"OOM", "Node n2 blocks the purging", "snakes forget n2"}) {
			return fmt.Errorf("got %v", err)
		}
		return nil
	})
}
