package disk

import "golang.org/x/sys/windows"

func spaceAt(dir string) (Space, error) {
	path, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return Space{}, err
	}
	var space Space
	err = windows.GetDiskFreeSpaceEx(path, &space.Free, &space.Size, nil)
	return space, err
}
