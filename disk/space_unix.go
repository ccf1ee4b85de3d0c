//go:build linux || darwin

package disk

import "golang.org/x/sys/unix"

func spaceAt(dir string) (Space, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return Space{}, err
	}
	return spaceOf(&s), nil
}

// spaceOf converts the result of statfs(2) to bytes.
func spaceOf(s *unix.Statfs_t) Space {
	block := blockSize(s)
	return Space{Free: s.Bavail * block, Size: s.Blocks * block, FreeFiles: s.Ffree, Files: s.Files}
}
