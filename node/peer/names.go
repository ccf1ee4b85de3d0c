package peer

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"
)

// lookupPatience is how long a dial by name may take before the last working address is dialed too.
// It leaves most of a request's timeout for that connection.
const lookupPatience = 200 * time.Millisecond

// nameDialer connects to peers that advertise host names, even while DNS is down or slow. It is safe
// for concurrent use.
//
// The last working address of a name may belong to another node by now. The checks of the peer's
// identity detect that, as they do after any other dial.
type nameDialer struct {
	// connect dials once, within a timeout. It is dialTCP except in tests.
	connect func(ctx context.Context, network, address string) (net.Conn, error)
	last    sync.Map // the IP:PORT of the last connection that a lookup has led to, by HOST:PORT
}

type dialResult struct {
	conn net.Conn
	err  error
}

// dial connects to a HOST:PORT, or to its last working address if the lookup fails or is slow.
func (d *nameDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	last, isKnown := d.last.Load(address)
	if !isKnown {
		return d.dialName(ctx, network, address)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// This dial continues after the other one has won, so that a slow lookup still reveals a new address.
	byName := startDial(ctx, func() (net.Conn, error) {
		return d.dialName(context.WithoutCancel(ctx), network, address)
	})
	var byLast <-chan dialResult
	fallBack := sync.OnceFunc(func() {
		byLast = startDial(ctx, func() (net.Conn, error) { return d.connect(ctx, network, last.(string)) })
	})
	isSlow := time.After(lookupPatience)
	var failures error
	for byName != nil || byLast != nil {
		select {
		case <-ctx.Done():
			return nil, errors.Join(failures, ctx.Err())
		case <-isSlow:
			fallBack()
		case r := <-byName:
			if _, isLookup := errors.AsType[*net.DNSError](r.err); !isLookup {
				return r.conn, r.err
			}
			failures = errors.Join(failures, r.err)
			byName = nil
			fallBack()
		case r := <-byLast:
			if r.err == nil {
				return r.conn, nil
			}
			failures = errors.Join(failures, r.err)
			byLast = nil
		}
	}
	return nil, failures
}

// dialName connects to an address, and records the IP address of a name.
func (d *nameDialer) dialName(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := d.connect(ctx, network, address)
	if _, notIP := netip.ParseAddrPort(address); err == nil && notIP != nil {
		d.last.Store(address, conn.RemoteAddr().String())
	}
	return conn, err
}

// startDial calls dial in a new goroutine. It closes the connection if ctx is done before the result is received.
func startDial(ctx context.Context, dial func() (net.Conn, error)) <-chan dialResult {
	result := make(chan dialResult)
	go func() {
		conn, err := dial()
		select {
		case result <- dialResult{conn, err}:
		case <-ctx.Done():
			if err == nil {
				_ = conn.Close() // nothing was sent on it
			}
		}
	}()
	return result
}
