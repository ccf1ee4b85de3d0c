package peer

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/cluster/lookup"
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
	const name, old, moved, other = "db:9000", "10.0.0.1", "10.0.0.2", "10.0.0.3"
	const slow = 3 * attemptDelay
	type outcome struct {
		after time.Duration
		to    string // IP addresses
		err   error
	}
	notFound := outcome{err: &net.DNSError{IsNotFound: true}}
	silent := outcome{after: time.Hour}
	refused := outcome{err: syscall.ECONNREFUSED}
	timedOut := outcome{after: dialTimeout, err: context.DeadlineExceeded}
	both := outcome{to: moved + " " + other}
	type outcomes = map[string]outcome // of the lookup and the addresses, which accept connections by default
	for title, row := range map[string]struct {
		outcomes outcomes
		want     outcome
	}{
		"moved":                 {outcomes{"db": {to: moved}}, outcome{to: moved}},
		"moved and down":        {outcomes{"db": {to: moved}, moved: refused}, refused},
		"name not found":        {outcomes{"db": notFound}, outcome{to: old}},
		"name not found, down":  {outcomes{"db": notFound, old: refused}, refused},
		"no DNS":                {outcomes{"db": silent}, outcome{after: lookup.DialPatience, to: old}},
		"no DNS, silent":        {outcomes{"db": silent, old: silent}, timedOut},
		"first address refuses": {outcomes{"db": both, moved: refused}, outcome{to: other}},
		"first address is slow": {outcomes{"db": both, moved: {after: slow}}, outcome{after: attemptDelay, to: other}},
		"only the first works":  {outcomes{"db": both, moved: {after: slow}, other: refused}, outcome{after: slow, to: moved}},
		"no address works":      {outcomes{"db": both, moved: silent, other: refused}, timedOut},
	} {
		synctest.Test(t, func(t *testing.T) {
			var open atomic.Int32
			current := outcomes{"db": {to: old}}
			await := func(ctx context.Context, host string) error {
				if current[host].after > slow {
					<-ctx.Done()
					return ctx.Err()
				}
				time.Sleep(current[host].after)
				return current[host].err
			}
			var d nameDialer
			d.lookup = func(ctx context.Context, host string) (ips []netip.Addr, _ error) {
				for ip := range strings.FieldsSeq(current[host].to) {
					ips = append(ips, netip.MustParseAddr(ip))
				}
				return ips, await(ctx, host)
			}
			d.connect = func(ctx context.Context, _, address string) (net.Conn, error) {
				if err := await(ctx, strings.TrimSuffix(address, ":9000")); err != nil {
					return nil, err
				}
				open.Add(1)
				return fakeConn{to: address, open: &open}, nil
			}
			dial := func() (got outcome) {
				began := time.Now()
				conn, err := d.dial(t.Context(), "tcp", name)
				if err == nil {
					got.to = strings.TrimSuffix(conn.RemoteAddr().String(), ":9000")
					_ = conn.Close() // cannot fail
				}
				return outcome{time.Since(began), got.to, err}
			}
			dial()
			current = row.outcomes
			time.Sleep(24 * time.Hour) // the last address does not expire
			if got := dial(); got.to != row.want.to || got.after != row.want.after || !errors.Is(got.err, row.want.err) {
				t.Errorf("%s: got %+v, want %+v", title, got, row.want)
			}
			time.Sleep(2 * dialTimeout)
			wantLast := cmp.Or(row.want.to, old) + ":9000"
			if last, _ := d.last.Load(name); last != wantLast || open.Load() != 0 {
				t.Errorf("%s: got the last address %v and %d open connections, want %s and none",
					title, last, open.Load(), wantLast)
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
