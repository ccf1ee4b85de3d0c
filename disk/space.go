package disk

import "fmt"

// Space describes the disk space of the volume that contains a directory.
type Space struct {
	// Free is the number of bytes that this process can still write. Size is the total number of
	// bytes.
	Free, Size uint64
	// FreeFiles is the number of inodes available to this process. Files is the total number of
	// inodes. Both are 0 if the file system has no fixed number of inodes.
	FreeFiles, Files uint64
}

// SpaceAt returns the disk space of the volume that contains dir, as reported by the operating
// system. It reads no file, but may block if the disk hangs. It is safe for concurrent use.
func SpaceAt(dir string) (Space, error) {
	space, err := spaceAt(dir)
	if err != nil {
		return Space{}, fmt.Errorf("get free space of %s: %w", dir, err)
	}
	return space, nil
}
