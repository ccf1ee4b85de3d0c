package cluster

import (
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"
)

// These ports are below the ephemeral ranges of Linux (32768), macOS and Windows (49152). Otherwise
// an outgoing connection could take the port of a node that is briefly down.
const (
	firstPort = 16000
	lastPort  = 32000
	blockSize = 100
)

// ports allocates ports from blocks that belong to this process.
type ports struct {
	mu sync.Mutex // guards all fields

	// guards listen on the first port of each block, which reserves the block against other test
	// processes. The kernel closes them when this process exits, even if it crashes.
	guards []net.Listener
	next   int // next port to try
	end    int // first port beyond the block
}

var processPorts ports

// allocate returns a port that is free for TCP and UDP on the loopback address. It never returns a
// port twice, because a slow node may still contact the members of an earlier cluster.
func (p *ports) allocate() (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		if p.next == p.end {
			if err := p.claimBlock(); err != nil {
				return 0, err
			}
		}
		port := p.next
		p.next++
		if CheckPort(port) == nil {
			return port, nil
		}
	}
}

// claimBlock reserves the next free block. The search starts at a position that depends on the pid,
// so that test processes rarely compete.
func (p *ports) claimBlock() error {
	const blocks = (lastPort - firstPort) / blockSize
	var last error
	for i := range blocks {
		base := firstPort + (os.Getpid()*7+i)%blocks*blockSize
		guard, err := net.Listen("tcp", loopbackAddress(base))
		if err != nil {
			last = err
			continue
		}
		p.guards = append(p.guards, guard)
		p.next = base + 1
		p.end = base + blockSize
		return nil
	}
	return fmt.Errorf("no free block of ports between %d and %d: %w", firstPort, lastPort, last)
}

// FreeAddress returns a loopback address that is free for TCP and UDP. Its port is never assigned
// to another call or to a node.
func FreeAddress(t testing.TB) string {
	t.Helper()
	port, err := processPorts.allocate()
	if err != nil {
		t.Fatal(err)
	}
	return loopbackAddress(port)
}

// CheckPort returns an error unless port is free for TCP and UDP on the loopback address.
func CheckPort(port int) error {
	// A process that another test forks meanwhile would inherit these sockets, and keep the port
	// bound until it calls exec. On some other systems package net takes this lock itself.
	if runtime.GOOS == "linux" {
		finishPidfdCheck()
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	l, err := net.Listen("tcp", loopbackAddress(port))
	if err != nil {
		return err
	}
	u, err := net.ListenPacket("udp", loopbackAddress(port))
	if err != nil {
		return errors.Join(err, l.Close())
	}
	return errors.Join(l.Close(), u.Close())
}

// finishPidfdCheck makes package os test for pidfd support now. It does that once, when the first
// process is started or looked up, with a fork that ignores ForkLock.
var finishPidfdCheck = sync.OnceFunc(func() {
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Release()
	}
})

func loopbackAddress(port int) string {
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
}
