package transport

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	maxPacketBytes     = 64 << 10 // more than a UDP datagram can carry
	receiveBufferBytes = 2 << 20  // for a burst of gossip while memberlist decrypts
)

// ErrUnlabelled is returned by WriteTo and WriteToAddress for a packet without memberlist's label
// header, which every receiver would drop. It means that the memberlist configuration lacks a
// Label.
var ErrUnlabelled = errors.New("gossip without a label")

var errNotAllowed = errors.New("gossip with this address is not allowed")

var _ memberlist.NodeAwareTransport = (*Transport)(nil)

// WriteTo sends b as one packet to addr, an IP address and port, and returns the time of sending.
// It does not retain b. Success does not mean that the packet arrived.
func (t *Transport) WriteTo(b []byte, addr string) (time.Time, error) {
	if len(b) == 0 || b[0] != gossipByte {
		return time.Time{}, ErrUnlabelled
	}
	to, err := net.ResolveUDPAddr("udp", addr)
	if err != nil {
		return time.Time{}, err
	}
	if t.cfg.Allow(unmap(to.AddrPort())) {
		_, err = t.udp.WriteToUDP(b, to)
	}
	return time.Now(), err
}

// WriteToAddress is WriteTo; it ignores the name of the node.
func (t *Transport) WriteToAddress(b []byte, addr memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, addr.Addr)
}

// PacketCh returns the channel of received packets for memberlist. It is never closed. The receiver
// owns the packets.
func (t *Transport) PacketCh() <-chan *memberlist.Packet {
	return t.packets
}

// DialTimeout opens a stream to addr, an IP address and port, within timeout. After Shutdown it
// fails with an error that wraps [net.ErrClosed].
func (t *Transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	if t.gossip.hasEnded() {
		return nil, fmt.Errorf("dial %s: %w", addr, net.ErrClosed)
	}
	to, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil, err
	}
	if !t.cfg.Allow(unmap(to.AddrPort())) {
		return nil, fmt.Errorf("dial %s: %w", addr, errNotAllowed)
	}
	return net.DialTimeout("tcp", to.String(), timeout)
}

// DialAddressTimeout is DialTimeout; it ignores the name of the node.
func (t *Transport) DialAddressTimeout(addr memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(addr.Addr, timeout)
}

// StreamCh returns the channel of accepted streams for memberlist. It is never closed. The receiver
// owns the connections and sets their deadlines.
func (t *Transport) StreamCh() <-chan net.Conn {
	return t.gossip.conns
}

// Shutdown stops gossip and waits until the goroutine that receives packets has exited. Requests
// continue until Close. memberlist calls Shutdown at the start of its own shutdown. Later calls do
// nothing, and the error is always nil.
func (t *Transport) Shutdown() error {
	t.gossip.end()
	_ = t.udp.Close() // unread packets are not needed, and it may already be closed
	t.packetLoop.Wait()
	return nil
}

// readPackets delivers packets to memberlist until Shutdown.
func (t *Transport) readPackets() {
	var pause backoff
	buf := make([]byte, maxPacketBytes)
	for {
		n, from, err := t.udp.ReadFromUDP(buf)
		received := time.Now()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			t.logger.Warn("cannot receive packet", "error", err)
			pause.wait(t.gossip.ended)
			continue
		}
		pause.reset()
		if n == 0 || buf[0] != gossipByte {
			t.count(&t.stats.PacketsDropped)
			t.logger.Debug("dropped packet of unknown type", "remote", from, "bytes", n)
			continue
		}
		if !t.cfg.Allow(unmap(from.AddrPort())) {
			continue
		}
		// memberlist retains parts of packets in its queues, so each packet needs its own copy.
		packet := &memberlist.Packet{Buf: bytes.Clone(buf[:n]), From: from, Timestamp: received}
		select {
		case t.packets <- packet:
			t.count(&t.stats.Packets)
		case <-t.gossip.ended:
			return
		}
	}
}

// enlargeReceiveBuffer sets the receive buffer to receiveBufferBytes, halving the size until the
// operating system accepts it.
func enlargeReceiveBuffer(udp *net.UDPConn) error {
	var err error
	for size := receiveBufferBytes; size >= maxPacketBytes; size /= 2 {
		if err = udp.SetReadBuffer(size); err == nil {
			return nil
		}
	}
	return err
}
