//go:build unix

package peer

import (
	"os"
	"syscall"
)

// limitSegments limits the TCP segments of a connection to size bytes in both directions. It must
// be called before connecting, because the other side learns the limit during the handshake. See
// TCP_MAXSEG in tcp(7).
func limitSegments(conn syscall.RawConn, size int) error {
	var optErr error
	err := conn.Control(func(fd uintptr) {
		optErr = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, size)
	})
	if err != nil {
		return err
	}
	return os.NewSyscallError("setsockopt", optErr)
}
