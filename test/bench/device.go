//go:build linux

package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// device is the block device that holds the data. Its counters include the writes of other programs
// and the journal of the file system. The kernel's per-process counter is no alternative, because
// on file systems with large folios it counts up to 2 MiB for one dirty page.
type device struct {
	dir  string
	stat string // the file with the counters
}

// sectorSize is the unit of the kernel's counters, even for devices with larger sectors.
const sectorSize = 512

// findDevice returns the device of dir's file system. It returns nil if the file system has no
// device of its own, such as overlayfs and btrfs.
func findDevice(dir string) (*device, error) {
	var s unix.Stat_t
	if err := unix.Stat(dir, &s); err != nil {
		return nil, fmt.Errorf("device of the data: %w", err)
	}
	d := &device{dir: dir, stat: fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(s.Dev), unix.Minor(s.Dev))}
	if _, err := os.Stat(d.stat); err != nil {
		return nil, nil
	}
	return d, nil
}

// bytesWritten syncs the file system and returns how many bytes were written to the device since
// the machine started. It returns 0 if there is no device.
func (d *device) bytesWritten() (uint64, error) {
	if d == nil {
		return 0, nil
	}
	dir, err := os.Open(d.dir)
	if err != nil {
		return 0, err
	}
	defer dir.Close()
	if err := unix.Syncfs(int(dir.Fd())); err != nil {
		return 0, fmt.Errorf("syncfs: %w", err)
	}
	text, err := os.ReadFile(d.stat)
	if err != nil {
		return 0, err
	}
	return parseDevice(string(text))
}

// parseDevice returns the bytes written according to /sys/dev/block/*/stat, whose format is in the
// kernel's Documentation/block/stat.rst.
func parseDevice(text string) (uint64, error) {
	fields := strings.Fields(text)
	if len(fields) < 11 {
		return 0, fmt.Errorf("counters of the device: %d fields", len(fields))
	}
	sectors, err := strconv.ParseUint(fields[6], 10, 54)
	if err != nil {
		return 0, fmt.Errorf("counters of the device: %w", err)
	}
	return sectors * sectorSize, nil
}
