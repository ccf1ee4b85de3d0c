package membertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/membership/transport"
)

// MinDelay and MaxDelay bound the random latency of packets, streams and messages.
const (
	MinDelay = 100 * time.Microsecond
	MaxDelay = time.Millisecond
)

// Network is an in-memory network that counts its traffic. At an address without a listener,
// packets are lost and streams and messages are refused, as on a machine whose process has exited.
type Network struct {
	// Packets and Streams count gossip. Messages counts the traffic over membership.Link, in which
	// a request and its response are two messages.
	Packets, Streams, Messages Traffic
	// Dropped counts packets that were lost because a queue was full.
	Dropped atomic.Uint64
	// Latency is added to the random latency. It must be set before the first use.
	Latency time.Duration
	// IsDualStack makes the nodes listen on all addresses of both families, although each is only reachable at its own
	// address. It must be set before the first use.
	IsDualStack bool
	// Delivered, if not nil, is called when the node at an address has handled a membership.Link message. It must be
	// set before the first use.
	Delivered func(to, message string)

	mu         sync.Mutex // guards the fields below
	opened     int        // number of ports with an address that the network chose
	isolations int        // number of calls of Isolate
	ports      map[string]*Port
	nodes      map[string]*Node
	partitions map[string]int            // by address; there is no connection between two partitions
	hosts      sync.Map                  // the []netip.Addr of each host name
	isLost     func(message string) bool // selects the messages to drop
}

// Traffic is the number and the total size of packets, streams or messages.
type Traffic struct {
	Count, Bytes atomic.Uint64
	// Largest is the size of the largest packet or message. It is 0 for streams.
	Largest atomic.Uint64
}

func (t *Traffic) add(bytes int) {
	for largest := t.Largest.Load(); uint64(bytes) > largest; largest = t.Largest.Load() {
		t.Largest.CompareAndSwap(largest, uint64(bytes))
	}
	t.Count.Add(1)
	t.Bytes.Add(uint64(bytes))
}

// NewNetwork returns a network without ports.
func NewNetwork() *Network {
	return &Network{ports: make(map[string]*Port), nodes: make(map[string]*Node), partitions: make(map[string]int)}
}

// Split separates the given addresses from all others until Heal. Packets between the two sides are
// lost, and dials and messages time out.
func (n *Network) Split(addresses ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, address := range addresses {
		n.partitions[address] = 1
	}
}

// Isolate separates one address from all others, including other isolated ones, until Reconnect or Heal.
func (n *Network) Isolate(address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isolations++
	n.partitions[address] = -n.isolations
}

// Reconnect undoes Split and Isolate for one address.
func (n *Network) Reconnect(address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.partitions, address)
}

// Heal undoes Split and Isolate.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.partitions)
}

// Lose drops the membership.Link messages for which the given function returns true.
func (n *Network) Lose(which func(message string) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isLost = which
}

// Point makes the host name in a HOST:PORT resolve to the hosts of the given addresses.
func (n *Network) Point(name string, addresses ...string) {
	var ips []netip.Addr
	for _, address := range addresses {
		ips = append(ips, netip.MustParseAddrPort(address).Addr())
	}
	host, _, _ := strings.Cut(name, ":")
	n.hosts.Store(host, ips)
}

// lookupHost implements membership.Config.LookupHost. Only Point defines the names below .test.
func (n *Network) lookupHost(ctx context.Context, host string) ([]netip.Addr, error) {
	if !strings.HasSuffix(host, ".test") {
		return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	}
	value, _ := n.hosts.Load(host)
	if ips, _ := value.([]netip.Addr); ips != nil {
		return ips, nil
	}
	return nil, &net.DNSError{Name: host, IsNotFound: true}
}

// AwaitArrival waits for the latency from one address to another. If they are partitioned, it
// blocks until ctx is done.
func (n *Network) AwaitArrival(ctx context.Context, from, to string) error {
	n.mu.Lock()
	cut := n.partitions[from] != n.partitions[to]
	n.mu.Unlock()
	arrival := time.After(n.delay())
	if cut {
		arrival = nil
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-arrival:
		return nil
	}
}

func (n *Network) delay() time.Duration { return n.Latency + MinDelay + rand.N(MaxDelay-MinDelay) }

// queueLength is the number of packets or streams that a port can buffer.
const queueLength = 2048

// Port receives the gossip for one node. It implements [membership.Transport].
type Port struct {
	net     *Network
	addr    netip.AddrPort
	packets chan *memberlist.Packet
	streams chan net.Conn
}

var _ membership.Transport = (*Port)(nil)

// Listen opens a port at an address, or at a new one if address is "".
func (n *Network) Listen(address string) (*Port, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if address == "" {
		n.opened++
		address = fmt.Sprintf("10.0.%d.%d:9000", n.opened>>8, n.opened&255)
	}
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	if n.ports[address] != nil {
		return nil, fmt.Errorf("%s: %w", address, transport.ErrAddressInUse)
	}
	p := &Port{
		net:     n,
		addr:    at,
		packets: make(chan *memberlist.Packet, queueLength),
		streams: make(chan net.Conn, queueLength),
	}
	n.ports[address] = p
	return p, nil
}

// portAt returns the port at an address, or nil.
func (n *Network) portAt(address string) *Port {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ports[address]
}

// Addr implements membership.Transport.
func (p *Port) Addr() netip.AddrPort {
	if p.net.IsDualStack {
		return netip.AddrPortFrom(netip.IPv6Unspecified(), p.addr.Port())
	}
	return p.addr
}

// FinalAdvertiseAddr implements memberlist.Transport.
func (p *Port) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return p.addr.Addr().AsSlice(), int(p.addr.Port()), nil
}

// WriteTo implements memberlist.Transport.
func (p *Port) WriteTo(b []byte, addr string) (time.Time, error) {
	p.net.Packets.add(len(b))
	p.net.mu.Lock()
	cut := p.net.partitions[p.addr.String()] != p.net.partitions[addr]
	isClosed := p.net.ports[p.addr.String()] != p
	p.net.mu.Unlock()
	if cut || isClosed {
		return time.Now(), nil
	}
	packet := &memberlist.Packet{Buf: append([]byte(nil), b...), From: net.UDPAddrFromAddrPort(p.addr)}
	time.AfterFunc(p.net.delay(), func() {
		to := p.net.portAt(addr)
		if to == nil {
			return
		}
		packet.Timestamp = time.Now()
		select {
		case to.packets <- packet:
		default:
			p.net.Dropped.Add(1)
		}
	})
	return time.Now(), nil
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (p *Port) WriteToAddress(b []byte, addr memberlist.Address) (time.Time, error) {
	return p.WriteTo(b, addr.Addr)
}

// DialTimeout implements memberlist.Transport.
func (p *Port) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	p.net.Streams.add(0)
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	failed := func(err error) error {
		remote := net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr))
		return &net.OpError{Op: "dial", Net: "tcp", Addr: remote, Err: err}
	}
	if p.net.AwaitArrival(ctx, p.addr.String(), addr) != nil {
		return nil, failed(os.ErrDeadlineExceeded)
	}
	to := p.net.portAt(addr)
	if to == nil {
		return nil, failed(transport.ErrRefused)
	}
	near, far := newStream(p.addr, to.addr, &p.net.Streams)
	select {
	case to.streams <- far:
		return near, nil
	case <-ctx.Done():
		return nil, failed(os.ErrDeadlineExceeded)
	}
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (p *Port) DialAddressTimeout(addr memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return p.DialTimeout(addr.Addr, timeout)
}

// PacketCh implements memberlist.Transport.
func (p *Port) PacketCh() <-chan *memberlist.Packet { return p.packets }

// StreamCh implements memberlist.Transport.
func (p *Port) StreamCh() <-chan net.Conn { return p.streams }

// Shutdown implements memberlist.Transport. It closes the port; calling it again does nothing.
func (p *Port) Shutdown() error {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	if p.net.ports[p.addr.String()] == p {
		delete(p.net.ports, p.addr.String())
	}
	return nil
}
