package credentials

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/sleep"
)

const (
	// maxOwnAddresses keeps certificates small on machines with thousands of addresses.
	maxOwnAddresses = 64
	// maxLookupPause is the longest pause between two lookups of a name that does not resolve to this node.
	maxLookupPause = 30 * time.Second
)

// ownHosts collects the addresses and names at which this node is reached, for its certificate. It is safe for
// concurrent use.
type ownHosts struct {
	lookup  func(ctx context.Context, host string) (addresses []string, err error)
	lookups sync.WaitGroup
	cancel  context.CancelFunc // nil before start

	mu        sync.Mutex // guards the fields below
	addresses []string
	names     []string
}

// start adds the addresses of a node that listens on bound, and resolves its seeds in the background until close.
func (o *ownHosts) start(bound netip.Addr, advertised string, seeds []string) {
	addresses := listeningAddresses(bound)
	o.addresses = addresses[:min(len(addresses), maxOwnAddresses)]
	ctx, cancel := context.WithCancel(context.Background())
	o.cancel = cancel
	isOwn := func(ip string) bool {
		// Debian resolves the machine's own names to 127.0.1.1.
		return ip == advertised || net.ParseIP(ip).IsLoopback() || slices.Contains(listeningAddresses(bound), ip)
	}
	for _, seed := range seeds {
		// The name of SRV records may have addresses too, as in Consul. Their targets are omitted,
		// because a DNS server could otherwise obtain a certificate for a name of its choice.
		host, isSRV := strings.CutPrefix(seed, membership.SRVPrefix)
		if !isSRV {
			host, _, _ = net.SplitHostPort(seed)
		}
		if net.ParseIP(host) == nil {
			o.lookups.Go(func() { o.awaitName(ctx, host, isOwn) })
		}
	}
}

// awaitName adds name once it resolves to this node. The name then stays, even if DNS fails.
func (o *ownHosts) awaitName(ctx context.Context, name string, isOwn func(ip string) bool) {
	for pause := time.Second; ; pause = min(2*pause, maxLookupPause) {
		addresses, _ := o.lookup(ctx, name) // the membership reports seeds that cannot be resolved
		if slices.ContainsFunc(addresses, isOwn) {
			break
		}
		if sleep.For(ctx, pause) != nil {
			return
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.names = append(o.names, name)
}

// including returns all hosts, including the local address of a connection. That address may be new, like a
// floating IP address that has just moved to this machine.
func (o *ownHosts) including(local string) []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Contains(o.addresses, local) {
		o.addresses = append(o.addresses, local)
		o.addresses = o.addresses[max(0, len(o.addresses)-maxOwnAddresses):]
	}
	return slices.Concat(o.addresses, o.names)
}

func (o *ownHosts) close() {
	if o.cancel != nil {
		o.cancel()
	}
	o.lookups.Wait()
}

// listeningAddresses returns bound, or the routable addresses of all interfaces if bound is a wildcard.
func listeningAddresses(bound netip.Addr) (all []string) {
	if !bound.IsUnspecified() {
		return []string{bound.String()}
	}
	addresses, _ := net.InterfaceAddrs() // after an error, connections still reveal the addresses
	for _, address := range addresses {
		if n, ok := address.(*net.IPNet); ok && n.IP.IsGlobalUnicast() && (bound.Is6() || n.IP.To4() != nil) {
			all = append(all, n.IP.String())
		}
	}
	return all
}
