package clientconn

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Cork holds back the last TCP segment of further writes until CloseWrite, or for at most 200 ms.
// The client then receives the last bytes and the end of the connection together.
func (c *Conn) Cork() {
	if c.tracked == nil {
		return
	}
	socket, ok := c.tracked.Conn.(syscall.Conn)
	if !ok {
		return
	}
	// After a failure, the end of the connection merely follows in a segment of its own.
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, 1) })
	}
}
