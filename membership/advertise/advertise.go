package advertise

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"
)

// lookupTime limits the time for resolving the configured name. It allows for a silent name server, which costs
// 5 s for each search domain. refreshTime applies once there is an earlier result, so that a DNS outage does not
// hold up the caller.
const (
	lookupTime  = 30 * time.Second
	refreshTime = time.Second
)

// Address is the address at which other nodes reach a node.
type Address struct {
	// HostPort is the advertised HOST:PORT.
	HostPort string
	// IP is the IP address of HOST. Gossip needs it because it cannot use host names.
	IP netip.Addr
}

// Finder finds the Address of a node. It is not safe for concurrent use.
type Finder struct {
	// Listening is the address on which the node listens. An unspecified address means all
	// interfaces. It may be zero if Configured is set.
	Listening netip.AddrPort
	// Configured is the configured HOST:PORT, or "". HOST is an IP address, a name, or an interface
	// of this machine.
	Configured string
	// LookupHost returns the addresses of a name, which the Finder may modify. The default uses
	// net.DefaultResolver.
	LookupHost func(ctx context.Context, host string) ([]netip.Addr, error)

	system         *system // nil means the operating system
	ownAddresses   []netip.Addr
	lastConfigured Address // the last result from Configured
}

// Find returns the address that this node should advertise. last is its previous address, if any,
// and others are the addresses of the nodes that it knows.
//
// Find fails if the configured interface has no address yet, or if the configured name does not
// resolve within 30 s. If an earlier call succeeded, it returns that result instead of an error.
func (f *Finder) Find(ctx context.Context, last netip.Addr, others []netip.Addr) (Address, error) {
	if f.system == nil {
		f.system = newSystem(f.LookupHost)
	}
	own, err := f.system.addresses()
	if err != nil {
		return Address{}, fmt.Errorf("list the addresses of this machine: %w", err)
	}
	f.ownAddresses = own
	picked := func() netip.Addr {
		if listens := f.Listening.Addr(); !listens.IsUnspecified() {
			return listens
		}
		return f.chooseAddress(own, last, others)
	}
	if f.Configured != "" {
		place, err := f.configuredAddress(ctx, last, picked)
		if err == nil {
			f.lastConfigured = place
		} else if f.lastConfigured.IP.IsValid() {
			return f.lastConfigured, nil
		}
		return place, err
	}
	ip := picked()
	return Address{net.JoinHostPort(ip.String(), strconv.Itoa(int(f.Listening.Port()))), ip.WithZone("")}, nil
}

// Changed reports whether this machine's addresses have changed since the last call to Find.
func (f *Finder) Changed() bool {
	if f.system == nil {
		return false
	}
	own, err := f.system.addresses()
	return err == nil && !slices.Equal(own, f.ownAddresses)
}

// configuredAddress returns the address for f.Configured. If that is a host name that resolves to
// loopback, as in Debian's /etc/hosts, the IP address comes from picked instead. Other machines
// resolve the name correctly, but gossip needs an IP address that they can reach.
func (f *Finder) configuredAddress(ctx context.Context, last netip.Addr, picked func() netip.Addr) (Address, error) {
	host, port, err := net.SplitHostPort(f.Configured)
	if err != nil {
		return Address{}, err
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return Address{f.Configured, ip.Unmap().WithZone("")}, nil
	}
	if ips, exists := f.system.ofInterface(host); exists {
		ip := bestAddress(ips, rankAddress, last)
		if !ip.IsValid() {
			return Address{}, fmt.Errorf("interface %s has no address yet", host)
		}
		return Address{net.JoinHostPort(ip.String(), port), ip}, nil
	}
	timeout := lookupTime
	if f.lastConfigured.IP.IsValid() {
		timeout = refreshTime
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ips, err := f.system.lookup(ctx, host)
	if err != nil {
		return Address{}, fmt.Errorf("cannot resolve host %s: %w", host, err)
	}
	ip := bestAddress(ips, rankAddress, last)
	if other := picked(); ip.IsLoopback() && other.IsValid() {
		ip = other
	}
	if !ip.IsValid() {
		return Address{}, fmt.Errorf("host %s has no address that other nodes can reach", host)
	}
	return Address{f.Configured, ip}, nil
}

// chooseAddress selects one of this machine's addresses, own, by the rules in the package
// documentation.
func (f *Finder) chooseAddress(own []netip.Addr, last netip.Addr, others []netip.Addr) netip.Addr {
	fits := func(ip netip.Addr) bool { return ip.IsValid() && (ip.Is4() || !f.Listening.Addr().Is4()) }
	isHere := func(ip netip.Addr) bool { return ip.IsLoopback() || slices.Contains(own, ip) }
	votes := make(map[netip.Addr]int)
	elsewhere := slices.DeleteFunc(slices.Clone(others), isHere)
	for _, other := range elsewhere {
		if from, err := f.system.sourceFor(other); err == nil && fits(from) && !from.IsLoopback() {
			if isHere(last) && sameLink(from, last) {
				// Temporary IPv6 addresses rotate daily, and the previous one still works.
				from = last
			}
			votes[from]++
		}
	}
	allLoopback := !slices.ContainsFunc(others, func(ip netip.Addr) bool { return !ip.IsLoopback() })
	switch {
	case len(votes) > 0:
		return bestAddress(slices.Collect(maps.Keys(votes)), func(ip netip.Addr) int { return votes[ip] }, last)
	case fits(last) && !last.IsLoopback() && (len(elsewhere) > 0 || isHere(last)):
		return last
	case len(others) > 0 && len(elsewhere) == 0 && fits(last) && last.IsLoopback():
		// All nodes are on this machine.
		return last
	case len(others) > 0 && allLoopback:
		if from, err := f.system.sourceFor(others[0]); err == nil && fits(from) {
			return from
		}
	}
	usual, _ := f.system.ofInterface(f.system.defaultInterface())
	for _, ips := range [][]netip.Addr{usual, own} {
		ips = slices.DeleteFunc(slices.Clone(ips), func(ip netip.Addr) bool { return !fits(ip) })
		if ip := bestAddress(ips, rankAddress, last); ip.IsValid() {
			return ip
		}
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1}) // there is no network at all
}

// sameLink reports whether a and b are IPv6 addresses in the same /64 network.
func sameLink(a, b netip.Addr) bool {
	network, err := a.Prefix(64)
	return a.Is6() && err == nil && network.Contains(b)
}

// bestAddress returns the address with the highest rank, or the zero address if no rank is above 0.
// It prefers last in a tie, to avoid needless address changes.
func bestAddress(ips []netip.Addr, rank func(netip.Addr) int, last netip.Addr) netip.Addr {
	var first netip.Addr
	for _, ip := range ips {
		if rank(ip) <= 0 {
			continue
		}
		if !first.IsValid() || cmp.Or(cmp.Compare(rank(ip), rank(first)), breakTie(ip, first, last)) > 0 {
			first = ip
		}
	}
	return first
}

// breakTie compares two addresses of equal rank. It returns a positive number if a is preferred.
func breakTie(a, b, last netip.Addr) int {
	switch last {
	case a:
		return 1
	case b:
		return -1
	}
	return b.Compare(a)
}

// rankAddress ranks an address by how likely other nodes are to reach it. It returns 0 for
// addresses that they cannot use, such as link-local ones, which need a zone.
func rankAddress(ip netip.Addr) int {
	r := 0
	switch {
	case ip.IsPrivate():
		r = 5
	case ip.IsGlobalUnicast():
		r = 3
	case ip.IsLoopback():
		r = 1
	default:
		return 0
	}
	if ip.Is4() {
		r++
	}
	return r
}

// errNoAddress is returned for a socket without a local address.
var errNoAddress = errors.New("the system returned no address")
