//go:build unix

package main

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// isOwnedByCaller reports whether path belongs to the user who runs this process, or who started it
// through sudo.
func (p program) isOwnedByCaller(path string) bool {
	var stat unix.Stat_t
	if unix.Lstat(path, &stat) != nil {
		return false
	}
	return int(stat.Uid) == os.Geteuid() || strconv.Itoa(int(stat.Uid)) == p.getenv("SUDO_UID")
}
