//go:build !linux

package main

// raiseTimerSlack does nothing: only on Linux can a process say how late its timers may be.
func raiseTimerSlack() {}

// canUseLargePages returns false: only Linux is known to provide them to processes without privileges.
func canUseLargePages() bool { return false }

func growHeapInLargePages() {}
