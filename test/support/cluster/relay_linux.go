package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// relay forwards all packets between nodes, each of which has a TUN device as its network
// interface. It drops, delays and duplicates IP packets, and the kernel's TCP stack reacts as in a
// real network.
type relay struct {
	readers sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	devices []*os.File
	links   map[[2]int]Link // by sender and receiver; other links have no faults
	random  *rand.Rand
	gossip  map[flow]bool // whether a TCP connection is gossip, once it has sent data
}

// flow identifies a TCP connection by the address that opened it and the one that accepted it.
type flow struct{ from, to netip.AddrPort }

const (
	// relayPacket is the size of the read buffer, which exceeds any MTU of the devices.
	relayPacket = 64 << 10
	// gossipMark is the first byte of memberlist's connections.
	gossipMark = 0xF4
	// reorderDelay is the delay of a reordered packet, during which later ones arrive.
	reorderDelay = 5 * time.Millisecond

	protocolTCP = 6
	protocolUDP = 17
)

func newRelay(seed uint64) *relay {
	return &relay{links: map[[2]int]Link{}, gossip: map[flow]bool{}, random: rand.New(rand.NewPCG(seed, 2))}
}

// addDevice creates the device of the next node, named eth0, in its namespace.
func (r *relay) addDevice(ns *namespace) error {
	var fd int
	err := ns.do(func() (err error) {
		if fd, err = unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0); err != nil {
			return os.NewSyscallError("open /dev/net/tun", err)
		}
		request, err := unix.NewIfreq("eth0")
		if err == nil {
			request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
			err = os.NewSyscallError("TUNSETIFF", unix.IoctlIfreq(fd, unix.TUNSETIFF, request))
		}
		if err != nil {
			err = errors.Join(err, unix.Close(fd))
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("a TUN device: %w", err)
	}
	device := os.NewFile(uintptr(fd), "tun")
	pending, err := newDelayQueue()
	if err != nil {
		return errors.Join(err, device.Close())
	}
	r.mu.Lock()
	from := len(r.devices)
	r.devices = append(r.devices, device)
	r.mu.Unlock()
	r.readers.Go(func() { r.forward(from, device, pending) })
	r.readers.Go(pending.deliver)
	return nil
}

// forward forwards the packets that one node sends, until its device is closed.
func (r *relay) forward(from int, device *os.File, pending *delayQueue) {
	defer pending.close()
	buffer := make([]byte, relayPacket)
	for {
		n, err := device.Read(buffer)
		if errors.Is(err, os.ErrClosed) {
			return
		}
		if err != nil { // the device is down, as it is at first
			time.Sleep(time.Millisecond)
			continue
		}
		if to, delays := r.route(from, buffer[:n]); len(delays) > 0 {
			pending.send(to, buffer[:n], delays)
		}
	}
}

// route returns a packet's destination, and one delay for each copy to deliver. There are no delays
// if the packet is lost.
func (r *relay) route(from int, packet []byte) (device *os.File, delays []time.Duration) {
	p, ok := parsePacket(packet)
	if !ok {
		return nil, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	to := int(p.to.Addr().As4()[3]) - 1
	if to < 0 || to >= len(r.devices) {
		return nil, nil
	}
	gossip, known := r.classify(p)
	w, shaped := r.links[[2]int{from, to}]
	if !shaped {
		return r.devices[to], []time.Duration{0}
	}
	chance := func(probability float64) bool { return probability > 0 && r.random.Float64() < probability }
	switch {
	case w.NoUDP && p.protocol == protocolUDP,
		w.NoGossip && (p.protocol == protocolUDP || known && gossip),
		w.NoHTTP && known && !gossip,
		w.MTU > 0 && len(packet) > w.MTU,
		chance(w.Loss):
		return nil, nil
	}
	delay := w.Delay
	if w.Jitter > 0 {
		delay += time.Duration(r.random.Int64N(int64(w.Jitter)))
	}
	if chance(w.Reordered) {
		delay += reorderDelay
	}
	delays = []time.Duration{delay}
	if chance(w.Duplicated) {
		delays = append(delays, delay+time.Duration(r.random.Int64N(int64(reorderDelay))))
	}
	return r.devices[to], delays
}

// classify reports whether a packet belongs to one of memberlist's connections. known is false
// until the client has sent its first byte, which identifies the protocol. r.mu must be held.
func (r *relay) classify(p packet) (gossip, known bool) {
	if p.protocol != protocolTCP {
		return false, false
	}
	f := flow{p.from, p.to}
	if p.isSYN {
		delete(r.gossip, f) // an old connection between the same ports
	}
	if gossip, known = r.gossip[f]; known {
		return gossip, true
	}
	if gossip, known = r.gossip[flow{p.to, p.from}]; known || len(p.payload) == 0 {
		return gossip, known
	}
	r.gossip[f] = p.payload[0] == gossipMark
	return r.gossip[f], true
}

// shape sets the faults of the link from one node to another.
func (r *relay) shape(from, to int, w Link) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.links[[2]int{from, to}] = w
}

// heal removes the faults of all links.
func (r *relay) heal() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.links)
}

func (r *relay) close() error {
	var errs []error
	for _, device := range r.devices {
		errs = append(errs, device.Close())
	}
	r.readers.Wait()
	return errors.Join(errs...)
}

// packet holds the fields of an IPv4 packet that the relay needs.
type packet struct {
	protocol byte
	from, to netip.AddrPort
	isSYN    bool // opens a TCP connection
	payload  []byte
}

// parsePacket reads the headers of a packet. Fragments are returned without ports.
func parsePacket(data []byte) (p packet, ok bool) {
	if len(data) < 20 || data[0]>>4 != 4 {
		return p, false
	}
	header := int(data[0]&15) * 4
	source := netip.AddrFrom4([4]byte(data[12:16]))
	destination := netip.AddrFrom4([4]byte(data[16:20]))
	p = packet{protocol: data[9], from: netip.AddrPortFrom(source, 0), to: netip.AddrPortFrom(destination, 0)}
	if body := data[min(header, len(data)):]; len(body) >= 4 {
		p.from = netip.AddrPortFrom(source, binary.BigEndian.Uint16(body))
		p.to = netip.AddrPortFrom(destination, binary.BigEndian.Uint16(body[2:]))
		if p.protocol == protocolTCP && len(body) >= 20 {
			const syn, ack = 2, 16
			p.isSYN = body[13]&(syn|ack) == syn
			p.payload = body[min(int(body[12]>>4)*4, len(body)):]
		}
	}
	return p, true
}
