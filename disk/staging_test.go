package disk

import (
	"os"
	"path/filepath"
	"testing"
)

func TestStagingFileNeverCausesAShortage(t *testing.T) {
	for name, needSpace := range map[string]func(*Store){
		"check": (*Store).CheckDisk,
		"value": func(s *Store) { apply(t, s, put("k", 1, "v")) },
		"snapshot": func(s *Store) {
			f, err := s.CreateScratch()
			must(t, err)
			defer f.Close()
			_, err = f.WriteAt([]byte("v"), 0)
			must(t, err)
		},
	} {
		dir, staged := t.TempDir(), ""
		s := mustOpen(t, Config{Dir: dir, noGoroutines: true, querySpace: func() (Space, error) {
			if _, err := os.Stat(staged); err == nil {
				return Space{Size: 1 << 30}, nil
			}
			return Space{Size: 1 << 30, Free: 500 << 20}, nil
		}})
		if _, err := s.CreateStaging(300 << 20); err == nil {
			t.Fatal("staging may use the last quarter of the disk")
		}
		f, err := s.CreateStaging(100 << 20)
		must(t, err)
		_, err = f.WriteAt([]byte("v"), 0)
		must(t, err)
		if _, err := s.CreateStaging(1); err == nil {
			t.Fatal("got a second staging file")
		}
		staged = filepath.Join(dir, f.(*stagingFile).name)
		s.freeSpace.invalidate()
		needSpace(s)
		if _, err := f.ReadAt([]byte{0}, 0); err == nil || s.Stats().NoRoom > 0 {
			t.Errorf("%s: got %v and %+v, want a closed file and no full disk", name, err, s.Stats())
		}
	}
}
