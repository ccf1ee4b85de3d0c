package disk

import "fmt"

// Room is the space on the volume of a directory.
type Room struct {
	// Free is how many bytes this process can still write, Size how many there are in total.
	Free, Size uint64
	// FreeFiles is how many files this process can still create, Files how many there can be in
	// total. Both are 0 if the file system has no fixed number.
	FreeFiles, Files uint64
}

// RoomAt returns the space on the volume of a directory, as the operating system reports it. It
// reads no file, but may block on a disk that hangs. It is safe for concurrent use.
func RoomAt(dir string) (Room, error) {
	room, err := roomAt(dir)
	if err != nil {
		return Room{}, fmt.Errorf("get free space of %s: %w", dir, err)
	}
	return room, nil
}
