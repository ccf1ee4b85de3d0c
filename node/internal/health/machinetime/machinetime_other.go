//go:build !linux

package machinetime

import "time"

// NewUptime returns nil, so the node falls back to the process's monotonic clock, which stops
// during suspend on some systems.
func NewUptime() func() time.Duration { return nil }

// BootID returns "", so the node measures its downtime with the wall clock.
func BootID() string { return "" }

// IsUnsynchronised returns false, because the state of the wall clock is unavailable.
func IsUnsynchronised() bool { return false }
