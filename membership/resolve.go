package membership

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
)

// canConnect reports whether a node that listens on own can gossip with a node at other. A name
// such as localhost resolves to both IPv4 and IPv6 addresses, of which only one family may be
// usable.
func canConnect(own, other netip.Addr) bool {
	return own == netip.IPv6Unspecified() || own.Is4() == other.Is4()
}

// resolveAll resolves several addresses concurrently and returns all results.
func resolveAll(ctx context.Context, addresses []string) (all []netip.AddrPort) {
	resolved := make([][]netip.AddrPort, len(addresses))
	var lookups sync.WaitGroup
	for i, address := range addresses {
		lookups.Go(func() { resolved[i] = resolveOrNone(ctx, address) })
	}
	lookups.Wait()
	return slices.Concat(resolved...)
}

// resolveOrNone is like resolveAddress, but returns no addresses instead of an error.
func resolveOrNone(ctx context.Context, address string) []netip.AddrPort {
	all, _ := resolveAddress(ctx, address)
	return all
}

// resolveAddress returns all addresses of a HOST:PORT.
func resolveAddress(ctx context.Context, address string) ([]netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	var all []netip.AddrPort
	for _, ip := range ips {
		if a, err := netip.ParseAddrPort(net.JoinHostPort(ip.Unmap().String(), port)); err == nil {
			all = append(all, a)
		}
	}
	return all, nil
}
