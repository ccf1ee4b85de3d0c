package disk

import "golang.org/x/sys/unix"

// blockSize returns the unit of the block counts in statfs(2).
func blockSize(s *unix.Statfs_t) uint64 { return uint64(s.Bsize) }
