package power

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/test/support/cluster"
)

// mirror exposes the directory source at the path at through a FUSE server, so that all syncs pass
// through FUSE.
type mirror struct {
	source, at string
	server     *exec.Cmd // nil if it is not running
}

// startServer starts the FUSE server and waits until the directory is mounted. The server is killed
// when the test process exits.
func (m *mirror) startServer() error {
	if err := os.MkdirAll(m.at, 0o700); err != nil {
		return err
	}
	server := exec.Command("bindfs", "-f", m.source, m.at)
	server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := server.Start(); err != nil {
		return err
	}
	m.server = server
	for begun := time.Now(); ; time.Sleep(time.Millisecond) {
		var is unix.Statfs_t
		if err := unix.Statfs(m.at, &is); err == nil && is.Type == unix.FUSE_SUPER_MAGIC {
			return nil
		} else if time.Since(begun) > startDeadline {
			return errors.Join(fmt.Errorf("bindfs has not mounted %s after %v", m.at, startDeadline), err)
		}
	}
}

// stopServer unmounts the mirror and kills the server, which releases the underlying directory.
func (m *mirror) stopServer() error {
	if m.server == nil {
		return nil
	}
	err := errors.Join(os.NewSyscallError("umount", unix.Unmount(m.at, unix.MNT_DETACH)), m.server.Process.Kill())
	_ = m.server.Wait() // it was killed
	m.server = nil
	return err
}

// newMirror mirrors dir in a sibling directory until the end of the test. Without a FUSE server the
// test is skipped, or fails with CI=true.
func newMirror(t testing.TB, dir string) *mirror {
	t.Helper()
	m := &mirror{source: dir, at: filepath.Join(filepath.Dir(dir), "mirror")}
	t.Cleanup(func() {
		if err := m.stopServer(); err != nil {
			t.Error(err)
		}
	})
	if err := m.startServer(); err != nil {
		cluster.SkipMissing(t, "this test needs a FUSE server: %v", err)
	}
	return m
}
