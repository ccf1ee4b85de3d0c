package cluster

import (
	"net"
	"testing"
)

func TestPortsAreNeverHandedOutTwice(t *testing.T) {
	t.Parallel()
	// Two allocators simulate two test processes.
	var one, two ports
	t.Cleanup(func() {
		for _, l := range append(one.guards, two.guards...) {
			_ = l.Close()
		}
	})
	seen := make(map[int]bool)
	for range blockSize + 10 { // more than a block
		for _, p := range []*ports{&one, &two} {
			port, err := p.allocate()
			if err != nil {
				t.Fatal(err)
			}
			if seen[port] {
				t.Fatalf("port %d handed out twice", port)
			}
			if port < firstPort || port >= lastPort {
				t.Fatalf("port %d, want one from %d to %d", port, firstPort, lastPort-1)
			}
			seen[port] = true
		}
	}
}

func TestPortTakenByTCPOrUDPIsNotFree(t *testing.T) {
	t.Parallel()
	port, l := takePort(t)
	if CheckPort(port) == nil {
		t.Error("a port taken by TCP counts as free")
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	u, err := net.ListenPacket("udp", loopbackAddress(port))
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	if CheckPort(port) == nil {
		t.Error("a port taken by UDP counts as free")
	}
}

// takePort listens by TCP on a port that CheckPort found free. It retries, because another process
// may take the port first.
func takePort(t *testing.T) (int, net.Listener) {
	t.Helper()
	for range 10 {
		port, err := processPorts.allocate()
		if err != nil {
			t.Fatal(err)
		}
		if CheckPort(port) != nil {
			continue
		}
		if l, err := net.Listen("tcp", loopbackAddress(port)); err == nil {
			return port, l
		}
	}
	t.Fatal("of ten ports that were handed out, none is free")
	return 0, nil
}
