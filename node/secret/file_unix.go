//go:build unix

package secret

import (
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// lock waits for an exclusive lock on file, which lasts until the file is closed.
func lock(file *os.File) error { return unix.Flock(int(file.Fd()), unix.LOCK_EX) }

// accessProblem describes which users other than the owner can access a file, or returns "". A file
// owned by root may be readable by its group, because container platforms provide secrets to
// unprivileged processes that way, and those processes cannot change the mode.
func accessProblem(info fs.FileInfo) string {
	mode := info.Mode().Perm()
	if owner, ok := info.Sys().(*syscall.Stat_t); ok && owner.Uid == 0 {
		mode &^= 0o040
	}
	switch {
	case mode&0o007 != 0:
		return "is accessible to all users of this machine"
	case mode&0o070 != 0:
		return "is accessible to its group"
	}
	return ""
}
