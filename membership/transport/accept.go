package transport

import (
	"container/list"
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

// grace is for how long an unclaimed connection cannot be closed in favor of a newer one. In a
// burst, accepting is faster than the goroutines that deliver; without grace, hundreds of clients
// that have sent data already would be cut off. While no connection is claimed, it limits accepting
// to MaxUnclaimed / grace per second (2,048 by default).
const grace = 500 * time.Millisecond

const (
	gossipByte = 0xF4 // first byte of memberlist's label header
	tlsByte    = 0x16 // content type of a TLS handshake record, RFC 8446 section 5.1
	arrayByte  = '*'  // an array of the Redis protocol, as its client libraries send
)

// acceptAll starts a goroutine for every connection that accept returns, until accept returns
// net.ErrClosed.
func (t *Transport) acceptAll(ctx context.Context, accept func() (*net.TCPConn, error)) {
	var pause backoff
	for {
		tcp, err := accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			t.count(&t.stats.AcceptErrors)
			t.logger.Warn("cannot accept connection", "error", err)
			pause.wait(ctx.Done())
			continue
		}
		pause.reset()
		connCtx, end := context.WithCancel(ctx)
		at, crowded := t.unclaimed.add(end)
		if crowded {
			t.count(&t.stats.Crowded)
		}
		t.connections.Go(func() {
			defer end()
			defer t.unclaimed.remove(at)
			t.deliver(connCtx, tcp)
		})
	}
}

// deliver reads the first byte of tcp, which determines the consumer, and waits until that claims
// the connection. For gossip it waits until the connection is closed. If there is no consumer, or
// ctx ends first, it closes tcp.
func (t *Transport) deliver(ctx context.Context, tcp *net.TCPConn) {
	closed := make(chan struct{})
	closeAtEnd := context.AfterFunc(ctx, func() {
		_ = tcp.Close() // unblocks the read below
		close(closed)
	})
	first, err := firstByte(tcp, t.cfg.SniffTimeout)
	if !closeAtEnd() {
		<-closed
		return
	}
	remote := tcp.RemoteAddr().(*net.TCPAddr)
	var to *consumer
	switch {
	case err != nil:
		t.count(&t.stats.Silent)
		t.logger.Debug("closed idle connection", "remote", remote, "error", err)
	case first == gossipByte:
		if t.cfg.Allow(unmap(remote.AddrPort())) {
			t.serveStream(ctx, tcp)
			return
		}
	case first == tlsByte, first == arrayByte, first == '\r', first == '\n', 'A' <= first && first <= 'Z', 'a' <= first && first <= 'z':
		to = t.requests
	default:
		t.count(&t.stats.Unknown)
		t.logger.Debug("closed connection with unknown protocol", "remote", remote, "first_byte", first)
	}
	if to == nil || !to.offer(ctx, newConn(tcp, first)) {
		_ = tcp.Close() // nothing was written to it
		return
	}
	t.count(&t.stats.Requests)
}

// firstByte reads one byte and leaves tcp without a deadline. A timeout of 0 means no limit.
func firstByte(tcp *net.TCPConn, timeout time.Duration) (byte, error) {
	if timeout > 0 {
		if err := tcp.SetReadDeadline(time.Now().Add(timeout)); err != nil {
			return 0, err
		}
	}
	var first [1]byte
	if _, err := tcp.Read(first[:]); err != nil {
		return 0, err
	}
	return first[0], tcp.SetReadDeadline(time.Time{})
}

// unclaimed has the unclaimed connections, oldest first.
// Invariant: there are never more than limit.
type unclaimed struct {
	limit int
	freed chan struct{} // has an element if a slot was freed since the last receive

	mu    sync.Mutex
	byAge list.List // of slot; guarded by mu
}

type slot struct {
	since time.Time
	end   context.CancelFunc
}

func newUnclaimed(limit int) *unclaimed {
	return &unclaimed{limit: limit, freed: make(chan struct{}, 1)}
}

// add adds a connection; end closes it. If all slots are taken, add waits for a free one until the
// grace of the oldest connection ends, and then closes that one. crowded reports that this has
// happened.
func (u *unclaimed) add(end context.CancelFunc) (at *list.Element, crowded bool) {
	for {
		u.mu.Lock()
		if u.byAge.Len() < u.limit {
			at = u.byAge.PushBack(slot{time.Now(), end})
			u.mu.Unlock()
			return at, false
		}
		front := u.byAge.Front()
		oldest := front.Value.(slot)
		early := time.Until(oldest.since.Add(grace))
		if early <= 0 {
			u.byAge.Remove(front)
			at = u.byAge.PushBack(slot{time.Now(), end})
			u.mu.Unlock()
			oldest.end()
			return at, true
		}
		u.mu.Unlock()
		select {
		case <-u.freed:
		case <-time.After(early):
		}
	}
}

// remove removes the connection at an element, unless it was closed for a newer one.
func (u *unclaimed) remove(at *list.Element) {
	u.mu.Lock()
	u.byAge.Remove(at)
	u.mu.Unlock()
	select {
	case u.freed <- struct{}{}:
	default:
	}
}

// backoff is the time to wait between consecutive failures: 5 ms, doubled each time up to 1 s.
type backoff time.Duration

func (p *backoff) reset() { *p = 0 }

// wait waits for the backoff or until done is closed.
func (p *backoff) wait(done <-chan struct{}) {
	*p = min(max(*p*2, backoff(5*time.Millisecond)), backoff(time.Second))
	timer := time.NewTimer(time.Duration(*p))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-done:
	}
}
