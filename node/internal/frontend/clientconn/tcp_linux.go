package clientconn

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// withSocket calls f with the file descriptor of c. It does nothing for an in-memory connection. An error means that
// c is closed.
func withSocket(c net.Conn, f func(fd uintptr)) error {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Control(f)
}

// Cork holds back the last TCP segment of further writes until CloseWrite, or for at most 200 ms.
// The client then receives the last bytes and the end of the connection together.
func (c *Conn) Cork() {
	if c.tracked == nil {
		return
	}
	// After a failure, the end of the connection merely follows in a segment of its own.
	_ = withSocket(c.tracked.Conn, func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, 1)
	})
}

// Delivery returns how many bytes the client's machine has acknowledged, and how many further ones have been
// written. Their sum may be too high, but never too low. ok is false if the connection is closed. Any
// goroutine may call it.
//
// If the kernel does not provide these figures, as under gVisor, all written bytes count as acknowledged. The same
// applies to an in-memory connection, which has no buffer.
func (c *Conn) Delivery() (acknowledged, pending uint64, ok bool) {
	inner := c.Conn
	if c.tracked != nil {
		inner = c.tracked.Conn
	}
	err := withSocket(inner, func(fd uintptr) {
		queued, err := unix.IoctlGetUint32(int(fd), unix.SIOCOUTQ)
		if err != nil {
			return
		}
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil {
			acknowledged = info.Bytes_acked
			pending = uint64(queued)
		}
	})
	return acknowledged, pending, err == nil
}

// hasHungUp reports whether the client has closed or reset its side of c, even if data is still unread.
// It also acknowledges the received data immediately, because a client that is retransmitting sends its
// FIN only after that.
func hasHungUp(c net.Conn) (hungUp bool) {
	err := withSocket(c, func(fd uintptr) {
		// If this fails, the ACK follows within 40 ms.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 1)
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		hungUp = err == nil && info.State != unix.BPF_TCP_ESTABLISHED // the BPF_ names are those of the TCP states
	})
	return hungUp || err != nil
}
