package peer

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/internal/cluster/lookup"
)

// attemptDelay is how long a connection attempt may take before the next address of a name is dialed too, as in
// RFC 8305. The first one may belong to an address family that does not work.
const attemptDelay = 200 * time.Millisecond

// nameDialer connects to peers that advertise host names, even while DNS is down or slow. It is safe
// for concurrent use.
//
// The last working address of a name may belong to another node by now. The checks of the peer's
// identity detect that, as they do after any other dial.
type nameDialer struct {
	// lookup is ClientConfig.LookupHost.
	lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	// connect dials an IP:PORT once, within a timeout. It is dialTCP except in tests.
	connect func(ctx context.Context, network, address string) (net.Conn, error)
	last    sync.Map // the IP:PORT of the last connection that a lookup has led to, by HOST:PORT
}

// dial connects to a HOST:PORT, or to its last working address if the lookup fails or is slow.
func (d *nameDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if _, notIP := netip.ParseAddr(host); err != nil || notIP == nil {
		return d.connect(ctx, network, address)
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	patience := dialTimeout
	last, isKnown := d.last.Load(address)
	if isKnown {
		patience = lookup.DialPatience
	}
	limited, cancelLookup := context.WithTimeout(ctx, patience)
	defer cancelLookup()
	ips, lookupErr := d.lookup(limited, host)
	if lookupErr != nil {
		if isKnown {
			var conn net.Conn
			if conn, err = d.connect(ctx, network, last.(string)); err == nil {
				return conn, nil
			}
		}
		return nil, errors.Join(&net.OpError{Op: "dial", Net: network, Err: lookupErr}, err)
	}
	conn, err := d.connectToAny(ctx, network, ips, port)
	if err == nil {
		d.last.Store(address, conn.RemoteAddr().String())
	}
	return conn, err
}

// connectToAny returns the first connection to one of ips. If all attempts fail, it returns the error of the first
// address, as net.Dialer does.
func (d *nameDialer) connectToAny(
	ctx context.Context, network string, ips []netip.Addr, port string,
) (net.Conn, error) {
	type attempt struct {
		index int
		conn  net.Conn
		err   error
	}
	results := make(chan attempt)
	returned := make(chan struct{})
	defer close(returned)
	connect := func(i int) {
		conn, err := d.connect(ctx, network, net.JoinHostPort(ips[i].Unmap().String(), port))
		select {
		case results <- attempt{i, conn, err}:
		case <-returned:
			if err == nil {
				_ = conn.Close() // nothing was sent on it
			}
		}
	}
	var firstErr error
	for started, failed := 0, 0; failed < len(ips); {
		var next <-chan time.Time
		if started < len(ips) {
			go connect(started)
			started++
			next = time.After(attemptDelay)
		}
		select {
		case <-next:
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			failed++
			if r.index == 0 {
				firstErr = r.err
			}
		}
	}
	return nil, cmp.Or(firstErr, errNoAddress)
}
