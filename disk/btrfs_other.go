//go:build !linux

package disk

// writeModes does nothing, because only btrfs on Linux has such modes.
type writeModes struct{}

func (*writeModes) enableOnBtrfs(string) {}

func (*writeModes) set(string) error { return nil }

func (*writeModes) isOutdated(string) bool { return false }
