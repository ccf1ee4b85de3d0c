//go:build !linux

package tuning

// RaiseTimerSlack does nothing, because timer slack is specific to Linux.
func RaiseTimerSlack() {}

// canUseHugePages returns false: only Linux is known to provide them to processes without
// privileges.
func canUseHugePages() bool { return false }

func growHeapInHugePages() {}
