package journal

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// wholePages fails a test that writes a part of a page, which the kernel would have to read first.
type wholePages struct {
	*memFiles
	t *testing.T
}

type wholePagesFile struct {
	File
	t *testing.T
}

func (d wholePages) Create(name string) (File, error) {
	f, err := d.memFiles.Create(name)
	return wholePagesFile{f, d.t}, err
}

func (d wholePages) Open(name string) (File, error) {
	f, err := d.memFiles.Open(name)
	return wholePagesFile{f, d.t}, err
}

func (f wholePagesFile) WriteAt(b []byte, offset int64) (int, error) {
	if offset%pageSize != 0 || len(b)%pageSize != 0 {
		f.t.Errorf("got a write of %d bytes at %d, want whole pages", len(b), offset)
	}
	return f.File.WriteAt(b, offset)
}

func TestAppendsWriteWholePagesAndKeepEarlierEntries(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	files := newFiles()
	var want []string
	// A journal that is opened again continues within a page.
	for _, dir := range []Directory{wholePages{files, t}, files, files} {
		cfg := config(dir)
		cfg.SegmentBytes = 8 * pageSize
		found := new(replayed)
		j, err := Open(cfg, 1, found.replay)
		if err != nil || !slices.Equal(found.entries, want) {
			t.Fatalf("got %v and %d entries, want the %d that were appended", err, len(found.entries), len(want))
		}
		for i := range 2000 {
			payload := strings.Repeat(string(rune('a'+i%26)), 1+random.IntN(1<<(1+i%13)))
			mustAppend(t, j, payload)
			want = append(want, payload)
		}
		if err := j.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
