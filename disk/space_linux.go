package disk

import "golang.org/x/sys/unix"

// blockSize returns the unit of the block counts; see statvfs(3). Bsize is only the preferred I/O
// size, which is 256 times larger on virtiofs.
func blockSize(s *unix.Statfs_t) uint64 { return uint64(s.Frsize) }
