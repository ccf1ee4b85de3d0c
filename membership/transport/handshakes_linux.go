package transport

import (
	"math"

	"golang.org/x/sys/unix"
)

// StopHandshakes makes the port refuse new connections, but still accepts those that are established. Closing the
// port resets these, and their clients cannot know whether a request has been executed. Only Linux supports this;
// elsewhere it does nothing.
func (t *Transport) StopHandshakes() {
	// A listener receives only the handshakes from its interface. Unlike a socket filter, this needs no privileges.
	const missingInterface = math.MaxInt32
	if raw, err := t.tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // fails only on a closed port
			err := unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, missingInterface)
			if err != nil {
				t.logger.Warn("cannot stop handshakes before closing the port", "error", err)
			}
		})
	}
}
