package lookup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

// nameServer responds after a delay with the address 10.0.0.N that was current at the time of the query.
type nameServer struct {
	*Resolver
	t *testing.T

	mu      sync.Mutex
	delay   time.Duration
	n       byte // 0 is a failure
	queries int
}

var errNoResponse = &net.DNSError{IsTimeout: true}

func simulate(t *testing.T, test func(s *nameServer)) {
	synctest.Test(t, func(t *testing.T) {
		s := &nameServer{Resolver: New(), t: t}
		defer s.Close()
		s.ask = func(ctx context.Context, _ question) result {
			s.mu.Lock()
			delay, n := s.delay, s.n
			s.queries++
			s.mu.Unlock()
			select {
			case <-time.After(delay):
			case <-ctx.Done():
			}
			if n == 0 {
				return result{err: errNoResponse}
			}
			return result{ips: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, n})}, records: []*net.SRV{{Port: uint16(n)}}}
		}
		test(s)
	})
}

func (s *nameServer) set(n byte, delay time.Duration) {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.n, s.delay = n, delay
}

// want looks up a name with a timeout of two seconds. The result is N, "failed" or "unfinished".
func (s *nameServer) want(lookup func(context.Context, string) ([]netip.Addr, error), want string, after time.Duration) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Second)
	defer cancel()
	began := time.Now()
	ips, err := lookup(ctx, "db")
	got := map[error]string{errNoResponse: "failed", context.DeadlineExceeded: "unfinished"}[err]
	if err == nil {
		got = fmt.Sprint(ips[0].As4()[3])
		ips[0] = netip.Addr{} // the caller owns the result
	}
	if took := time.Since(began); got != want || took != after {
		s.t.Errorf("got %s after %v, want %s after %v", got, took, want, after)
	}
}

func TestNoResultOfAFastNameServerIsOlderThanASecond(t *testing.T) {
	simulate(t, func(s *nameServer) {
		s.set(1, 10*ms)
		s.want(s.Host, "1", 10*ms)
		s.set(2, 10*ms)
		s.want(s.Host, "1", 0)
		time.Sleep(90 * ms)
		s.want(s.Host, "2", 10*ms)
		s.set(0, 10*ms)
		time.Sleep(989 * ms)
		s.want(s.HostForDial, "2", 0)
		time.Sleep(ms)
		s.want(s.HostForDial, "failed", 10*ms)
	})
}

func TestDialsUseTheLookupsOfInvitations(t *testing.T) {
	simulate(t, func(s *nameServer) {
		for n := byte(1); n <= 10; n++ {
			s.set(n, 0)
			s.want(s.Host, fmt.Sprint(n), 0)
			for range 20 {
				s.want(s.HostForDial, fmt.Sprint(n), 0)
				time.Sleep(50 * ms)
			}
		}
		if s.queries != 10 {
			t.Errorf("got %d queries, want 10", s.queries)
		}
	})
}

func TestASlowLookupFinishesForLaterCallers(t *testing.T) {
	simulate(t, func(s *nameServer) {
		s.set(1, 5*time.Second)
		s.want(s.Host, "unfinished", 2*time.Second)
		s.want(s.HostForDial, "unfinished", 2*time.Second)
		s.want(s.Host, "1", time.Second)
		s.want(s.Host, "1", 0) // newer lookups are known to be slow

		time.Sleep(time.Hour)
		s.set(2, 5*time.Second)
		s.want(s.HostForDial, "1", DialPatience)
		s.want(s.Host, "1", time.Second-DialPatience)
		time.Sleep(4*time.Second + ms)
		s.want(s.HostForDial, "2", 0)
	})
}

func TestAnOutageIsAResultAndHasNoLastingEffect(t *testing.T) {
	simulate(t, func(s *nameServer) {
		s.set(1, 0)
		s.want(s.Host, "1", 0)
		s.set(0, 10*time.Second)
		time.Sleep(time.Second)
		s.want(s.Host, "1", time.Second)
		time.Sleep(10 * time.Second)
		s.want(s.Host, "failed", time.Second)

		s.set(2, 10*ms)
		s.want(s.Host, "failed", 0) // it starts a lookup that overtakes the slow one
		time.Sleep(20 * ms)
		s.want(s.Host, "2", 0)
		time.Sleep(8950 * ms)
		s.want(s.Host, "2", 10*ms)
		time.Sleep(50 * ms) // the slow lookup fails meanwhile
		s.want(s.Host, "2", 0)
	})
}

func TestSRVRecordsAreResolvedLikeHostsButSeparately(t *testing.T) {
	simulate(t, func(s *nameServer) {
		s.set(1, 0)
		s.want(s.Host, "1", 0)
		s.set(2, 5*time.Second)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if _, err := s.SRV(ctx, "db"); err != context.DeadlineExceeded {
			t.Errorf("got %v, want the error of the context", err)
		}
		time.Sleep(5 * time.Second)
		if records, err := s.SRV(ctx, "db"); err != nil || records[0].Port != 2 {
			t.Errorf("got %v and %v, want the result of the slow lookup", records, err)
		}
	})
}

func TestUnusedNamesAreForgotten(t *testing.T) {
	simulate(t, func(s *nameServer) {
		for i := range 100 {
			_, _ = s.Host(context.Background(), fmt.Sprint("host", i))
			_, _ = s.Host(context.Background(), fmt.Sprint("10.0.0.", i))
			time.Sleep(idleTime / 2)
		}
		if len(s.entries) > 3 || s.queries != 100 {
			t.Errorf("got %d entries and %d queries, want at most 3, and one query for each name", len(s.entries), s.queries)
		}
	})
}

// In a bubble, a goroutine that still waits for the silent name server would advance the time or fail the test.
func TestCloseEndsTheQueriesOfTheSystemResolver(t *testing.T) {
	defer func(original *net.Resolver) { net.DefaultResolver = original }(net.DefaultResolver)
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.ErrUnsupported
	}}
	askSystem(t.Context(), question{name: "db.test."}) // package net must create its own channels outside the bubble
	net.DefaultResolver.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
		silent, _ := net.Pipe()
		return silent, ctx.Err()
	}
	synctest.Test(t, func(t *testing.T) {
		r := New()
		ctx, cancel := context.WithTimeout(t.Context(), ms)
		defer cancel()
		_, hostErr := r.Host(ctx, "db.test.")
		_, srvErr := r.SRV(ctx, "db.test.")
		if hostErr != context.DeadlineExceeded || srvErr != context.DeadlineExceeded {
			t.Errorf("got %v and %v, want unfinished lookups", hostErr, srvErr)
		}
		synctest.Wait()
		began := time.Now()
		r.Close()
		if _, err := r.Host(t.Context(), "db.test."); !errors.Is(err, net.ErrClosed) || time.Since(began) > 0 {
			t.Errorf("got %v after %v, want ErrClosed immediately", err, time.Since(began))
		}
	})
}
