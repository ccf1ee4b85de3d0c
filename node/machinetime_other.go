//go:build !linux

package node

import "time"

// newUptime returns nil, so the node falls back to the process's monotonic clock, which stops
// during suspend on some systems.
func newUptime() func() time.Duration { return nil }

func bootID() string { return "" }

func isUnsynchronised() bool { return false }
