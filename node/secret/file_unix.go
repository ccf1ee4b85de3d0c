//go:build unix

package secret

import (
	"io/fs"
	"syscall"
)

// accessProblem says which users other than the owner can access a file, or returns "". The group
// may read a file of root: container platforms provide secrets in this way to processes of other
// users, and these cannot change the mode.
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
