package extent

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestLoadingKeepsTheAccessTime(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	old := time.Unix(1e9, 0)
	if err := errors.Join(os.WriteFile(path, []byte("value"), 0o600), os.Chtimes(path, old, old)); err != nil {
		t.Fatal(err)
	}
	LoadEach(t.Context(), []string{path})
	readRuns([][]string{{path}})
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil || !time.Unix(stat.Atim.Unix()).Equal(old) {
		t.Errorf("got the access time %v and %v, want %v", time.Unix(stat.Atim.Unix()), err, old)
	}
}

func TestFilesOfAnotherUserAreOpened(t *testing.T) {
	runtime.LockOSThread() // never unlocked, so that the thread exits with its user id
	const nobody = 65534
	_ = unix.Setfsuid(nobody) // has no effect unless the test runs as root
	isOpened := false
	withFile("/", func(int) { isOpened = true })
	if !isOpened {
		t.Error("a directory of root was not opened")
	}
}
