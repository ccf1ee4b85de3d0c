//go:build !unix

package peer

import "syscall"

// limitSegments does nothing, because this platform cannot limit the segment size. A link that
// drops large packets is then diagnosed as a hung node.
func limitSegments(syscall.RawConn, int) error { return nil }
