package volume

import (
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestReadingAFileKeepsItsAccessTime(t *testing.T) {
	files := &OSFS{root: t.TempDir()}
	path := files.Path("key")
	if err := os.WriteFile(path, []byte("value"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(path, time.Unix(1000, 0), time.Time{}); err != nil {
		t.Fatal(err)
	}
	content, err := files.ReadFile("key")
	var info unix.Stat_t
	if err := unix.Stat(path, &info); err != nil {
		t.Fatal(err)
	}
	if err != nil || string(content) != "value" || info.Atim.Sec != 1000 {
		t.Errorf("got %q, %v and the access time %d, want the value and 1000", content, err, info.Atim.Sec)
	}
}
