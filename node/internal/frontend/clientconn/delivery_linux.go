package clientconn

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Delivery returns how many bytes the client's machine has acknowledged, and how many further ones have been
// written. Their sum may be too high, but never too low. ok is false if the connection is closed. Any
// goroutine may call it.
//
// If the kernel does not provide these figures, as under gVisor, all written bytes count as acknowledged.
func (c *Conn) Delivery() (acknowledged, pending uint64, ok bool) {
	inner := c.Conn
	if c.tracked != nil {
		inner = c.tracked.Conn
	}
	socket, isSocket := inner.(syscall.Conn)
	if !isSocket {
		return 0, 0, true // an in-memory connection has no buffer
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0, 0, false
	}
	err = raw.Control(func(fd uintptr) {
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
