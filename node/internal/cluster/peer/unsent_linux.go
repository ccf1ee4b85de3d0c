package peer

import (
	"net"

	"golang.org/x/sys/unix"
)

// maxUnsent limits the bytes that wait in the socket buffer, where the sender cannot see their progress.
const maxUnsent = 128 << 10

// limitUnsent makes writes block while maxUnsent bytes have not been sent.
func limitUnsent(conn *net.TCPConn) {
	// Some sandboxes lack the option. The connection then works as on other platforms.
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsent)
		})
	}
}
