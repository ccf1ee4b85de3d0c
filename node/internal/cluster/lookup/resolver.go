package lookup

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// policy states how current a result must be.
type policy struct {
	// maxAge is how long after its start a lookup serves further callers.
	maxAge time.Duration
	// patience is how long a lookup may take before callers use the previous result.
	patience time.Duration
}

var (
	// Invitations must reach a new address early, so discovery shares a lookup only within one of its rounds.
	forDiscovery = policy{maxAge: 100 * time.Millisecond, patience: time.Second}
	// Dials use the lookups of discovery, which repeats them every second while a member is down.
	forDials = policy{maxAge: time.Second, patience: DialPatience}
)

const (
	// DialPatience leaves most of a request's timeout for the connection.
	DialPatience = 200 * time.Millisecond
	// idleTime is how long the result for an unused name is kept.
	idleTime = 10 * time.Minute
)

// Resolver shares the DNS lookups of one node. It is safe for concurrent use.
//
// If the context of a caller is done before the first lookup of its name has finished, the error is that of the
// context. All other errors are those of [net.Resolver].
type Resolver struct {
	ask     func(context.Context, question) result // askSystem, except in tests
	ctx     context.Context                        // cancelled by Close
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex // guards entries and their fields, and prevents running.Go after running.Wait
	entries map[question]*entry
}

type question struct {
	name  string
	isSRV bool
}

type result struct {
	ips     []netip.Addr
	records []*net.SRV
	err     error
}

// entry is the state of one question.
type entry struct {
	last    *result       // of the newest lookup that has finished, or nil
	lastAt  time.Time     // when that lookup started
	pending []time.Time   // when the newer lookups started, in ascending order
	updated chan struct{} // closed and replaced when last changes
}

// New returns a Resolver that uses the system's name servers. The caller must call Close.
func New() *Resolver {
	ctx, cancel := context.WithCancel(context.Background())
	return &Resolver{ask: askSystem, ctx: ctx, cancel: cancel, entries: make(map[question]*entry)}
}

// Close cancels the running lookups and waits for them. Later lookups of names fail.
func (r *Resolver) Close() {
	r.mu.Lock()
	r.cancel()
	r.mu.Unlock()
	r.running.Wait()
}

// Host returns the addresses of a host name or an IP address. The caller owns the result.
func (r *Resolver) Host(ctx context.Context, host string) ([]netip.Addr, error) {
	return r.host(ctx, host, forDiscovery)
}

// HostForDial is like Host, but accepts an older result, and waits at most DialPatience if there is one.
func (r *Resolver) HostForDial(ctx context.Context, host string) ([]netip.Addr, error) {
	return r.host(ctx, host, forDials)
}

func (r *Resolver) host(ctx context.Context, host string, p policy) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}
	found := r.resolve(ctx, question{name: host}, p)
	return slices.Clone(found.ips), found.err
}

// SRV returns the SRV records of a name. The caller must not modify them.
func (r *Resolver) SRV(ctx context.Context, name string) ([]*net.SRV, error) {
	found := r.resolve(ctx, question{name: name, isSRV: true}, forDiscovery)
	return found.records, found.err
}

func (r *Resolver) resolve(ctx context.Context, q question, p policy) result {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() != nil {
		return result{err: net.ErrClosed}
	}
	e := r.entryFor(q)
	if time.Since(e.lastAt) < p.maxAge {
		return *e.last
	}
	if len(e.pending) == 0 || time.Since(e.pending[len(e.pending)-1]) >= p.maxAge {
		r.start(q, e)
	}
	var isSlow <-chan time.Time
	if e.last != nil {
		isSlow = time.After(p.patience - time.Since(e.pending[0]))
	}
	updated := e.updated
	r.mu.Unlock()
	select {
	case <-updated:
	case <-isSlow:
	case <-ctx.Done():
	}
	r.mu.Lock()
	if e.last == nil {
		return result{err: ctx.Err()}
	}
	return *e.last
}

// entryFor returns the entry of q, which it may create. The caller holds r.mu.
func (r *Resolver) entryFor(q question) *entry {
	if r.entries[q] == nil {
		maps.DeleteFunc(r.entries, func(_ question, e *entry) bool {
			return len(e.pending) == 0 && time.Since(e.lastAt) > idleTime
		})
		r.entries[q] = &entry{updated: make(chan struct{})}
	}
	return r.entries[q]
}

// start starts a lookup. The caller holds r.mu.
func (r *Resolver) start(q question, e *entry) {
	started := time.Now()
	e.pending = append(e.pending, started)
	r.running.Go(func() {
		found := r.ask(r.ctx, q)
		r.mu.Lock()
		defer r.mu.Unlock()
		if i := slices.Index(e.pending, started); i >= 0 { // otherwise a newer lookup has finished first
			e.last = &found
			e.lastAt = started
			e.pending = e.pending[i+1:]
			close(e.updated)
			e.updated = make(chan struct{})
		}
	})
}
