package machine

import (
	"fmt"
	"net"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// ListenPacket returns a UDP socket of m, for a server that runs in the test.
func (m *Machine) ListenPacket(address string) (net.PacketConn, error) {
	network, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", m.init))
	if err != nil {
		return nil, err
	}
	defer network.Close()
	var conn net.PacketConn
	done := make(chan struct{})
	go func() {
		defer close(done)
		// The thread is never unlocked, so it exits with this goroutine and is not reused in m's
		// network.
		runtime.LockOSThread()
		if err = unix.Setns(int(network.Fd()), unix.CLONE_NEWNET); err == nil {
			conn, err = net.ListenPacket("udp", address)
		}
	}()
	<-done
	return conn, err
}
