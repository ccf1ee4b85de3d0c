//go:build !linux

package volume

// Volume cannot be created on this system.
type Volume struct{}
