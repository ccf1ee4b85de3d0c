//go:build !linux

package peer

import "net"

// limitUnsent does nothing. The last socket buffer of a slow transfer then counts as silence.
func limitUnsent(*net.TCPConn) {}
