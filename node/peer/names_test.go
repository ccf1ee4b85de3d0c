package peer

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// fakeConn is a connection to an address, and counts itself in open.
type fakeConn struct {
	net.Conn
	to   string
	open *atomic.Int32
}

func (c fakeConn) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.to))
}

func (c fakeConn) Close() error {
	c.open.Add(-1)
	return nil
}

func TestDialFallsBackToTheLastWorkingAddress(t *testing.T) {
	const name, old, moved = "db:9000", "10.0.0.1:9000", "10.0.0.2:9000"
	const slow = 3 * lookupPatience
	type outcome struct {
		after time.Duration
		to    string
		err   error
	}
	notFound := outcome{err: &net.OpError{Op: "dial", Err: &net.DNSError{IsNotFound: true}}}
	noDNS := outcome{after: dialTimeout, err: &net.OpError{Op: "dial", Err: &net.DNSError{IsTimeout: true}}}
	refused := outcome{err: syscall.ECONNREFUSED}
	silent := outcome{after: dialTimeout, err: os.ErrDeadlineExceeded}
	for title, row := range map[string]struct {
		byName, byOld outcome
		want          outcome
		wantLast      string
	}{
		"moved":                       {outcome{to: moved}, outcome{to: old}, outcome{to: moved}, moved},
		"moved and down":              {refused, outcome{to: old}, refused, old},
		"name not found":              {notFound, outcome{to: old}, outcome{to: old}, old},
		"name not found, down":        {notFound, refused, refused, old},
		"no DNS":                      {noDNS, outcome{to: old}, outcome{after: lookupPatience, to: old}, old},
		"slow, address reused":        {outcome{slow, moved, nil}, outcome{to: old}, outcome{lookupPatience, old, nil}, moved},
		"slow, old address is silent": {outcome{slow, moved, nil}, silent, outcome{slow, moved, nil}, moved},
		"slow, old address refuses":   {outcome{slow, moved, nil}, refused, outcome{slow, moved, nil}, moved},
	} {
		synctest.Test(t, func(t *testing.T) {
			var open atomic.Int32
			outcomes := map[string]outcome{name: {to: old}}
			d := nameDialer{connect: func(ctx context.Context, _, address string) (net.Conn, error) {
				o := outcomes[address]
				time.Sleep(o.after)
				if err := errors.Join(o.err, ctx.Err()); err != nil {
					return nil, err
				}
				open.Add(1)
				return fakeConn{to: o.to, open: &open}, nil
			}}
			dial := func() (got outcome) {
				began := time.Now()
				conn, err := d.dial(t.Context(), "tcp", name)
				if err == nil {
					got.to = conn.RemoteAddr().String()
					_ = conn.Close() // cannot fail
				}
				return outcome{time.Since(began), got.to, err}
			}
			dial()
			outcomes = map[string]outcome{name: row.byName, old: row.byOld}
			if got := dial(); got.to != row.want.to || got.after != row.want.after || !errors.Is(got.err, row.want.err) {
				t.Errorf("%s: got %+v, want %+v", title, got, row.want)
			}
			time.Sleep(2 * dialTimeout)
			if last, _ := d.last.Load(name); last != row.wantLast || open.Load() != 0 {
				t.Errorf("%s: got the last address %v and %d open connections, want %s and none",
					title, last, open.Load(), row.wantLast)
			}
		})
	}
}

// Without a secret, only the response shows that a name has led to the wrong node.
func TestConnectionToTheWrongNodeIsNotReused(t *testing.T) {
	p := newPair(t)
	request := p.asking.newRequest(t.Context(), http.MethodPost, idC, p.address, opMembership.op, http.NoBody)
	response, err := p.asking.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if !response.Close {
		t.Error("the connection stays open")
	}
}
