//go:build !linux

package backpressure

// yieldThread does nothing, because the delay that it prevents has only been measured on Linux.
func yieldThread() {}
