package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"
)

// Hosts is a [Relayed] network without nodes, for programs that start their own servers. It needs root.
type Hosts struct{ network *virtualNetwork }

// NewHosts creates n connected hosts. They use jumbo frames, which save the relay CPU time, and CUBIC,
// so that results do not depend on the congestion control of this machine.
func NewHosts(n int) (*Hosts, error) {
	network, err := newVirtualNetwork(Relayed)
	if err != nil {
		return nil, err
	}
	for range n {
		ns, _, err := network.addNode()
		if err == nil {
			err = ns.ip("link set eth0 mtu 9000", "route replace 10.77.0.0/24 dev eth0 congctl cubic")
		}
		if err != nil {
			return nil, errors.Join(err, network.close())
		}
	}
	return &Hosts{network}, nil
}

// Shape sets the faults of all links.
func (h *Hosts) Shape(link Link) {
	for from := range h.network.nodes {
		for to := range h.network.nodes {
			h.network.shape(from, to, link)
		}
	}
}

// ShapeHost sets the faults of the links from and to host i.
func (h *Hosts) ShapeHost(i int, link Link) {
	for other := range h.network.nodes {
		h.network.shape(i, other, link)
		h.network.shape(other, i, link)
	}
}

// Address returns the IP address of host i.
func (h *Hosts) Address(i int) string { return nodeAddress(i) }

// Do calls f on host i, so that the sockets and processes that f creates belong to that host.
func (h *Hosts) Do(i int, f func() error) error { return h.network.nodes[i].do(f) }

// Dial connects to an address from the host that has it, so the connection crosses no link.
func (h *Hosts) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	for i, ns := range h.network.nodes {
		if host == nodeAddress(i) {
			return ns.dial(ctx, network, address)
		}
	}
	return nil, fmt.Errorf("dial %s: no host has this address", address)
}

// Ping returns the time that a UDP packet takes from one host to another and back.
func (h *Hosts) Ping(from, to int) (time.Duration, error) {
	var ends [2]net.PacketConn
	for i, host := range []int{from, to} {
		err := h.Do(host, func() (err error) {
			ends[i], err = net.ListenPacket("udp", nodeAddress(host)+":0")
			return err
		})
		if err != nil {
			return 0, err
		}
		defer ends[i].Close()
		if err := ends[i].SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
			return 0, err
		}
	}
	packet := make([]byte, 1)
	start := time.Now()
	for i, sender := range ends {
		receiver := ends[1-i]
		if _, err := sender.WriteTo(packet, receiver.LocalAddr()); err != nil {
			return 0, err
		}
		if _, _, err := receiver.ReadFrom(packet); err != nil {
			return 0, err
		}
	}
	return time.Since(start), nil
}

// Close disconnects the hosts. The caller must stop their processes.
func (h *Hosts) Close() error { return h.network.close() }
