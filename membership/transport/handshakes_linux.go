package transport

import "golang.org/x/sys/unix"

// StopHandshakes makes the port ignore new connections, but still accepts those that are established. Closing the
// port resets these, and their clients cannot know whether a request has been executed. An ignored client repeats its
// handshake after a second, and is refused then. Only Linux supports this; elsewhere it does nothing.
func (t *Transport) StopHandshakes() {
	const flagsOffset, syn = 13, 0x02 // in the TCP header
	dropSYN := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: flagsOffset},
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: syn, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 0},
		{Code: unix.BPF_RET | unix.BPF_K, K: ^uint32(0)},
	}
	program := unix.SockFprog{Len: uint16(len(dropSYN)), Filter: &dropSYN[0]}
	if raw, err := t.tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // fails only on a closed port
			if err := unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &program); err != nil {
				t.logger.Warn("cannot stop handshakes before closing the port", "error", err)
			}
		})
	}
}
