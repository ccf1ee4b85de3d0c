package aside

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// smallStore is short of space while its archives have more than a number of records.
type smallStore struct {
	*disk.Store
	dir  string
	fits int
}

func (s smallStore) IsSpaceBelow(uint64) bool { return len(recordFiles(s.dir, "aside/*")) > s.fits }

func recordFiles(dir, archive string) []string {
	files, _ := filepath.Glob(filepath.Join(dir, archive, "keys", "*", "*")) // the pattern is valid
	return files
}

func open(t *testing.T, dir string) *disk.Store {
	s, err := disk.Open(disk.Config{Dir: dir, CheckpointBytes: disk.MinCheckpointBytes})
	must(t, err)
	return s
}

// createArchive archives ten records. A majority has not seen k1, and k2 is corrupt.
func createArchive(t *testing.T, dir, formerID string) (path string) {
	s := open(t, dir)
	for i := uint64(1); i <= 10; i++ {
		v := version.Version{Wall: 1, Origin: 1, Counter: i}
		r := replication.Record{Key: fmt.Sprint("k", i), Version: v, ContentType: "text/plain", Value: []byte("v")}
		must(t, s.Apply([]replication.Record{r})[0].Err)
	}
	if formerID != "" {
		must(t, s.SaveState(FormerIDState, []byte(formerID)))
	}
	path, err := s.Archive(disk.ArchiveOptions{Reason: "removed", NewID: true})
	must(t, err)
	files, err := filepath.Glob(filepath.Join(dir, path, "keys", "*", "k2"))
	must(t, errors.Join(err, os.Truncate(files[0], 20)))
	return path
}

func newKeeper(s smallStore) *Keeper {
	return &Keeper{
		Dir: s.dir, Store: s, Logger: hclog.NewNullLogger(),
		Past:           func(id string) (bool, bool) { return id == "vacated" || id == "left", id == "vacated" },
		SeenByMajority: func() func(version.Dot) bool { return func(d version.Dot) bool { return d.Counter != 1 } },
		HasSuspects:    func(context.Context) (bool, error) { return false, nil },
	}
}

func TestWhichRecordsAreDeleted(t *testing.T) {
	const plenty = 100
	suspects := func(exist bool, err error) func(*Keeper) {
		return func(k *Keeper) { k.HasSuspects = func(context.Context) (bool, error) { return exist, err } }
	}
	noMajority := func(k *Keeper) { k.SeenByMajority = func() func(version.Dot) bool { return nil } }
	for name, c := range map[string]struct {
		formerIDs []string
		fits      int
		change    func(*Keeper)
		want      []int // the records that each archive keeps
	}{
		"enough space":           {[]string{"vacated"}, plenty, nil, []int{10}},
		"little space":           {[]string{"vacated"}, 7, nil, []int{7}},
		"no space":               {[]string{"vacated"}, 0, nil, []int{2}},
		"a newer vacancy":        {[]string{"vacated", "vacated"}, plenty, nil, []int{2, 10}},
		"other newer archives":   {[]string{"vacated", "learner", "left"}, plenty, nil, []int{10, 10, 10}},
		"an interrupted return":  {[]string{"vacated", "learner"}, 0, nil, []int{2, 2}},
		"other archives":         {[]string{"learner", "left", "vacated", ""}, 0, nil, []int{10, 10, 2, 10}},
		"a suspect database":     {[]string{"vacated", "vacated"}, 0, suspects(true, nil), []int{10, 10}},
		"unknown suspects":       {[]string{"vacated"}, 0, suspects(false, errors.New("no quorum")), []int{10}},
		"no reports of majority": {[]string{"vacated", "vacated"}, 0, noMajority, []int{10, 10}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				var paths []string
				for _, id := range c.formerIDs {
					paths = append(paths, createArchive(t, dir, id))
				}
				s := open(t, dir)
				defer s.Close()
				k := newKeeper(smallStore{s, dir, c.fits})
				if c.change != nil {
					c.change(k)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				k.Run(ctx)
				for i, path := range paths {
					var kept []string
					for _, file := range recordFiles(dir, path) {
						kept = append(kept, filepath.Base(file))
					}
					if len(kept) != c.want[i] || !slices.Contains(kept, "k1") || !slices.Contains(kept, "k2") {
						t.Errorf("archive %d has %v, want %d records including k1 and k2", i, kept, c.want[i])
					}
				}
			})
		})
	}
}

func TestTheSizeDropsWhenAnOperatorDeletesAnArchive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		path := createArchive(t, dir, "left")
		s := open(t, dir)
		defer s.Close()
		k := newKeeper(smallStore{s, dir, 0})
		go k.Run(t.Context())
		time.Sleep(time.Second)
		if got := k.Bytes(); got < 10*blockBytes || got > 1<<20 {
			t.Errorf("got %d bytes for ten records and a short journal", got)
		}
		must(t, os.RemoveAll(filepath.Join(dir, path)))
		time.Sleep(time.Second)
		if got := k.Bytes(); got != 0 {
			t.Errorf("got %d bytes without an archive", got)
		}
	})
}

func TestTheSizeOfALargeArchiveIsExtrapolated(t *testing.T) {
	const dirs, perDir = 6, sampleFiles / 5
	root := t.TempDir()
	for i := range dirs {
		dir := filepath.Join(root, "keys", fmt.Sprint(i))
		must(t, os.MkdirAll(dir, 0o700))
		must(t, os.WriteFile(filepath.Join(dir, "0"), []byte("v"), 0o600))
		for j := 1; j < perDir; j++ {
			must(t, os.Link(filepath.Join(dir, "0"), filepath.Join(dir, fmt.Sprint(j))))
		}
	}
	if bytes, files := estimateSize(t.Context(), root); bytes != dirs*perDir*blockBytes || files != sampleFiles {
		t.Errorf("got %d bytes from %d files, want %d from %d", bytes, files, dirs*perDir*blockBytes, sampleFiles)
	}
}
