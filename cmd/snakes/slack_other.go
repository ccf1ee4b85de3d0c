//go:build !linux

package main

// raiseTimerSlack does nothing, because timer slack is specific to Linux.
func raiseTimerSlack() {}

// canUseHugePages returns false: only Linux is known to provide them to processes without
// privileges.
func canUseHugePages() bool { return false }

func growHeapInHugePages() {}
