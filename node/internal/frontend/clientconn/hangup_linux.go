package clientconn

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// hasHungUp reports whether the client has closed or reset its side of c, even if data is still unread.
// It also acknowledges the received data immediately, because a client that is retransmitting sends its
// FIN only after that.
func hasHungUp(c net.Conn) (hungUp bool) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			// If this fails, the ACK follows within 40 ms.
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 1)
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			hungUp = err == nil && info.State != unix.BPF_TCP_ESTABLISHED // the BPF_ names are those of the TCP states
		})
	}
	return hungUp || err != nil // the error means that c is closed
}
