package disk

import (
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestReadingAFileKeepsItsAccessTime(t *testing.T) {
	files := &osFS{root: t.TempDir()}
	path := files.path("key")
	must(t, os.WriteFile(path, []byte("value"), 0o600))
	must(t, os.Chtimes(path, time.Unix(1000, 0), time.Time{}))
	content, err := files.ReadFile("key")
	var info unix.Stat_t
	must(t, unix.Stat(path, &info))
	if err != nil || string(content) != "value" || info.Atim.Sec != 1000 {
		t.Errorf("got %q, %v and the access time %d, want the value and 1000", content, err, info.Atim.Sec)
	}
}
