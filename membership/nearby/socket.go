package nearby

import (
	"errors"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/net/ipv4"
)

// group is the multicast DNS address, from RFC 6762 section 3.
var group = &net.UDPAddr{IP: net.IPv4(224, 0, 0, 251), Port: 5353}

// maxPacket is the maximum size of a packet in bytes, from RFC 6762 section 17.
const maxPacket = 9000

// network is a network of this machine that supports multicast.
type network struct {
	net.Interface
	own netip.Prefix // the address of this machine and the prefix of the network
}

// networks returns the networks that support IPv4 multicast, or an error if there are none.
func networks() (all []network, err error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	const wanted = net.FlagUp | net.FlagMulticast
	for _, i := range interfaces {
		addresses, err := i.Addrs()
		if err != nil || i.Flags&wanted != wanted || i.Flags&net.FlagLoopback != 0 {
			continue
		}
		for _, a := range addresses {
			if own, err := netip.ParsePrefix(a.String()); err == nil && own.Addr().Is4() {
				all = append(all, network{i, own})
				break
			}
		}
	}
	if len(all) == 0 {
		return nil, errors.New("no network interface of this machine supports IPv4 multicast")
	}
	return all, nil
}

// socket multicasts on all networks. One goroutine may send while another one receives.
type socket struct{ *ipv4.PacketConn }

// openShared returns a socket on port 5353 that can join the group. All multicast DNS processes on
// this machine share the port, and only multicast packets reach all of them (RFC 6762, section
// 15.1).
func openShared() (socket, error) {
	// Package net shares the port, because the address is a multicast one.
	conn, err := net.ListenPacket("udp4", group.String())
	if err != nil {
		return socket{}, err
	}
	s := socket{ipv4.NewPacketConn(conn)}
	_ = s.SetControlMessage(ipv4.FlagDst, true) // fails on Windows, where isLocal checks the source
	// RFC 6762, section 11: old implementations require it.
	_ = s.SetMulticastTTL(255)
	return s, nil
}

// openOneShot returns a socket at a random port.
func openOneShot() (socket, error) {
	conn, err := net.ListenPacket("udp4", ":0")
	if err != nil {
		return socket{}, err
	}
	return socket{ipv4.NewPacketConn(conn)}, nil
}

// joinGroups joins the multicast group on the given networks. It ignores errors, which also occur
// if the socket has already joined.
func (s socket) joinGroups(on []network) {
	for _, n := range on {
		_ = s.JoinGroup(&n.Interface, group) // Find reports networks that deliver nothing
	}
}

// multicast sends a packet on each of the networks. It returns an error only if all sends fail.
func (s socket) multicast(packet []byte, on []network) error {
	var errs []error
	for _, n := range on {
		// Otherwise the packet takes the default route, if there is one.
		err := s.SetMulticastInterface(&n.Interface)
		if err == nil {
			_, err = s.WriteTo(packet, nil, group)
		}
		if err == nil {
			continue
		}
		errs = append(errs, err)
	}
	if len(errs) < len(on) {
		return nil
	}
	return errors.Join(errs...)
}

// receive returns the next packet from a local network and its sender. The packet is a slice of
// buffer.
func (s socket) receive(buffer []byte, on []network) (packet []byte, from *net.UDPAddr, err error) {
	for {
		length, how, source, err := s.ReadFrom(buffer)
		if err != nil {
			return nil, nil, err
		}
		if from, ok := source.(*net.UDPAddr); ok && isLocal(from, how, on) {
			return buffer[:length], from, nil
		}
	}
}

// isLocal reports whether a packet comes from a local network, as defined in RFC 6762 section 11:
// either it was sent to the group, or its source is on a network of this machine.
func isLocal(from *net.UDPAddr, how *ipv4.ControlMessage, on []network) bool {
	if how != nil && how.Dst.IsMulticast() {
		return true
	}
	ip := from.AddrPort().Addr().Unmap()
	return slices.ContainsFunc(on, func(n network) bool { return n.own.Masked().Contains(ip) })
}
