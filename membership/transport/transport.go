package transport

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"
)

// portTries limits the search for a port number that is free for both TCP and UDP. An attempt fails
// only if another process has the UDP port with the number that the kernel just assigned for TCP.
const portTries = 32

// Transport is one open TCP and UDP port, shared by gossip and requests. It implements
// [memberlist.NodeAwareTransport]. All methods are safe for concurrent use.
type Transport struct {
	cfg    Config
	logger hclog.Logger
	tcp    *net.TCPListener
	udp    *net.UDPConn

	gossip      *consumer    // consumes streams; stopping it also stops packets
	streamBytes atomic.Int64 // read from all open streams beyond freeStreamBytes each
	packets     chan *memberlist.Packet
	packetLoop  sync.WaitGroup

	requests    *consumer
	unclaimed   *unclaimed
	connections sync.WaitGroup // acceptAll, and a goroutine for each unclaimed connection and stream

	// stop interrupts the backoff of acceptAll and closes all unclaimed connections.
	stop     context.CancelFunc
	close    func() error
	closeTCP func() error

	statsMu sync.Mutex // guards stats
	stats   Stats
}

// Listen opens the TCP and UDP ports of cfg.Bind, and accepts connections and packets until Close.
// It blocks only to resolve a host name. An error names the protocol and port that could not be
// opened, and wraps the system's error.
func Listen(cfg Config) (*Transport, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	bind, err := net.ResolveTCPAddr("tcp", cfg.Bind)
	if err != nil {
		return nil, fmt.Errorf("bind address %q: %w", cfg.Bind, err)
	}
	tcp, udp, err := listenBoth(bind, net.ListenUDP)
	if err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	ctx, stop := context.WithCancel(context.Background())
	t := &Transport{
		cfg:       cfg,
		logger:    cfg.Logger.Named("transport"),
		tcp:       tcp,
		udp:       udp,
		gossip:    newConsumer(),
		packets:   make(chan *memberlist.Packet),
		requests:  newConsumer(),
		unclaimed: newUnclaimed(cfg.MaxUnclaimed),
		stop:      stop,
	}
	t.closeTCP = sync.OnceValue(tcp.Close)
	t.close = sync.OnceValue(t.closeAll)
	if err := enlargeReceiveBuffer(udp); err != nil {
		t.logger.Warn("cannot enlarge the UDP receive buffer", "error", err)
	}
	t.packetLoop.Go(t.readPackets)
	t.connections.Go(func() { t.acceptAll(ctx, tcp.AcceptTCP) })
	return t, nil
}

// listenBoth opens the port of bind for both TCP and UDP. For port 0, it retries until the port
// that the kernel assigns for TCP is also free for UDP.
func listenBoth(
	bind *net.TCPAddr, listenUDP func(network string, addr *net.UDPAddr) (*net.UDPConn, error),
) (*net.TCPListener, *net.UDPConn, error) {
	family := "" // both families if the address includes both
	if bind.IP.To4() != nil {
		family = "4"
	}
	for try := 1; ; try++ {
		tcp, err := net.ListenTCP("tcp"+family, bind)
		if err != nil {
			return nil, nil, fmt.Errorf("tcp port %d: %w", bind.Port, err)
		}
		port := tcp.Addr().(*net.TCPAddr).Port
		udp, err := listenUDP("udp"+family, &net.UDPAddr{IP: bind.IP, Port: port, Zone: bind.Zone})
		if err == nil {
			return tcp, udp, nil
		}
		_ = tcp.Close() // nothing was accepted
		if bind.Port != 0 || try == portTries {
			return nil, nil, fmt.Errorf("udp port %d: %w", port, err)
		}
	}
}

// Addr returns the address and port on which the transport listens, for both TCP and UDP. The
// address is unspecified if it listens on all interfaces.
func (t *Transport) Addr() netip.AddrPort {
	return unmap(t.tcp.Addr().(*net.TCPAddr).AddrPort())
}

// Requests returns a listener for the connections that are not gossip. If there are several
// listeners, each connection goes to one of them. The connections support CloseWrite, deadlines and
// keep-alive like a [net.TCPConn]. Closing the listener only makes its Accept return
// [net.ErrClosed]. Later connections wait for another listener until the transport is closed.
func (t *Transport) Requests() net.Listener {
	return newListener(t.requests, t.cfg.InProcess, t.tcp.Addr())
}

// StopAccepting closes the port to new connections. Gossip by UDP and existing connections
// continue. Calling it again does nothing.
func (t *Transport) StopAccepting() error { return t.closeTCP() }

// Close stops gossip and requests, closes the port and all unclaimed connections, and waits for the
// transport's goroutines to exit. Claimed connections stay open, because their consumers own them.
// Later calls wait for the first and return its result.
func (t *Transport) Close() error {
	return t.close()
}

func (t *Transport) closeAll() error {
	t.stop()
	err := t.closeTCP()
	t.requests.end()
	_ = t.Shutdown() // never fails
	t.connections.Wait()
	return err
}

// Stats holds counters that start at Listen.
type Stats struct {
	Streams  uint64 // gossip connections claimed
	Requests uint64 // request connections claimed
	// Silent counts connections that were closed or timed out before their first byte.
	Silent         uint64
	Unknown        uint64 // connections closed because of their first byte
	Evicted        uint64 // unclaimed connections evicted for newer ones, or abandoned in the backlog
	AcceptErrors   uint64 // failures to accept, such as too many open files
	Packets        uint64 // gossip packets delivered to memberlist
	PacketsDropped uint64 // packets that were not gossip
}

// count adds one to a field of t.stats.
func (t *Transport) count(field *uint64) {
	t.statsMu.Lock()
	defer t.statsMu.Unlock()
	*field++
}

// Stats returns the current counts, which only grow.
func (t *Transport) Stats() Stats {
	t.statsMu.Lock()
	defer t.statsMu.Unlock()
	return t.stats
}

// unmap converts an IPv4-mapped IPv6 address, as sockets of both families return it, to IPv4.
func unmap(a netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port())
}
