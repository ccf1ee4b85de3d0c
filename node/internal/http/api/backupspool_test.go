package api

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/replication"
)

func TestValuesOverwrittenDuringABackupGoToATemporaryFile(t *testing.T) {
	dir := t.TempDir()
	store, err := disk.Open(disk.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	c := newCoordinator(t, store)
	const keys = 10
	valueOf := func(key string, size int) []byte { return bytes.Repeat([]byte(key), size) }
	fill := func(size int) {
		for i := range keys {
			key := fmt.Sprint(i)
			if _, err := c.Put(t.Context(), key, valueOf(key, size), "text/"+key, replication.LevelAll); err != nil {
				t.Fatal(err)
			}
		}
	}
	wantFiles := func(want int) {
		t.Helper()
		if files, _ := filepath.Glob(filepath.Join(dir, "tmp", "*-scratch")); len(files) != want {
			t.Errorf("got the temporary files %q, want %d", files, want)
		}
	}
	fill(1 << 20)
	b, _, err := c.Backup(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	fill(1)
	wantFiles(1)
	intact := 0
	for r, err := range b.Records(t.Context()) {
		if err == nil && r.ContentType == "text/"+r.Key && bytes.Equal(r.Value, valueOf(r.Key, 1<<20)) {
			intact++
		}
	}
	if intact != keys {
		t.Errorf("the backup has %d of the %d original values", intact, keys)
	}
	b.Close()
	wantFiles(0)
}
