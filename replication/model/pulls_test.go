package model

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
)

// pulling is a mix in which nodes miss many writes, and some records are unreadable.
var pulling = mix{
	of:      map[event]int{put: 8, remove: 4, cut: 6, crash: 4, unreadable: 2},
	members: 3, keys: 8, pace: 300 * time.Millisecond, pauses: 16, pause: 10 * time.Second,
}

// writing is a mix in which disks have writes in progress whenever other nodes pull.
var writing = mix{
	of:      map[event]int{put: 20, cut: 4, crash: 1},
	members: 3, keys: 12, pace: 60 * time.Millisecond, pauses: 40, pause: time.Second,
}

// pulls wraps Peers to tamper with the responses to pulls. It supports one pull at a time per peer.
type pulls struct {
	replication.Peers
	p *process
	// opened modifies the response that opens a pull, and page modifies a page. Either may be nil.
	opened func(id string, pull *replication.Pull)
	page   func(id string, pull replication.Pull, from uint64, page *replication.Page)

	mu sync.Mutex // guards by
	by map[string]replication.Pull
}

// pullingAs returns a mutant whose nodes pull through the wrapper that way returns.
func pullingAs(way func(p *process) *pulls) mutant {
	return mutant{mix: &pulling, config: func(p *process, cfg *replication.Config) {
		changed := way(p)
		changed.Peers, changed.p, changed.by = cfg.Peers, p, make(map[string]replication.Pull)
		cfg.Peers = changed
	}}
}

// seenBy returns the current seen set of node id.
func (p *process) seenBy(id string) *seen.Set {
	if to := p.w.running(id); to != nil {
		return to.volume.Seen()
	}
	return new(seen.Set)
}

// OpenPull implements replication.Peers.
func (s *pulls) OpenPull(ctx context.Context, id string, mine *seen.Set) (replication.Pull, error) {
	pull, err := s.Peers.OpenPull(ctx, id, mine)
	if err == nil && s.opened != nil {
		s.opened(id, &pull)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.by[id] = pull
	return pull, err
}

// NextPage implements replication.Peers.
func (s *pulls) NextPage(ctx context.Context, id string, pull, from uint64) (replication.Page, error) {
	page, err := s.Peers.NextPage(ctx, id, pull, from)
	s.mu.Lock()
	opened := s.by[id]
	s.mu.Unlock()
	if err == nil && s.page != nil {
		s.page(id, opened, from, &page)
	}
	return page, err
}

// resuming continues a new pull at the cursor of the previous one.
type resuming struct {
	replication.Peers
	mu      sync.Mutex // guards cursors
	cursors map[string]uint64
}

// NextPage implements replication.Peers.
func (r *resuming) NextPage(ctx context.Context, id string, pull, from uint64) (replication.Page, error) {
	r.mu.Lock()
	if from == 0 {
		from = r.cursors[id]
	}
	r.mu.Unlock()
	page, err := r.Peers.NextPage(ctx, id, pull, from)
	if err != nil && from > 0 && !errors.Is(err, replication.ErrPullGone) {
		return replication.Page{}, nil // the cursor is past the end, so report the pull as complete
	}
	if err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.cursors[id] = page.Next
	}
	return page, err
}

// undurable is a store that reports dots as seen before they are durable.
type undurable struct {
	replication.Store
	mu   sync.Mutex // guards dots
	dots seen.Set
}

// Apply implements replication.Store.
func (u *undurable) Apply(records []replication.Record) []replication.Outcome {
	u.mu.Lock()
	for _, r := range records {
		u.dots.Add(r.Version.Dot)
	}
	u.mu.Unlock()
	return u.Store.Apply(records)
}

// Seen implements replication.Store.
func (u *undurable) Seen() *seen.Set {
	s := u.Store.Seen()
	u.mu.Lock()
	defer u.mu.Unlock()
	s.Union(&u.dots)
	return s
}

// SeenHash implements replication.Store.
func (u *undurable) SeenHash() uint64 { return u.Seen().Hash() }

func init() {
	for name, m := range map[string]mutant{
		"seen set read at the last page": pullingAs(func(p *process) *pulls {
			return &pulls{page: func(id string, pull replication.Pull, _ uint64, page *replication.Page) {
				if page.Next == 0 {
					pull.Seen.Union(p.seenBy(id))
				}
			}}
		}),
		"seen set read after the keys": pullingAs(func(p *process) *pulls {
			return &pulls{opened: func(id string, pull *replication.Pull) {
				time.Sleep(20 * time.Millisecond)
				pull.Seen = p.seenBy(id)
			}}
		}),
		"united after the first page": pullingAs(func(p *process) *pulls {
			return &pulls{page: func(_ string, pull replication.Pull, from uint64, _ *replication.Page) {
				if from > 0 {
					_ = p.volume.Unite(pull.Seen) // fails if the process has exited
				}
			}}
		}),
		"records newer than the snapshot left out": pullingAs(func(*process) *pulls {
			return &pulls{page: func(_ string, pull replication.Pull, _ uint64, page *replication.Page) {
				page.Records = slices.DeleteFunc(page.Records, func(r replication.Record) bool { return !pull.Seen.Has(r.Version.Dot) })
			}}
		}),
		"damaged record skipped and set united": pullingAs(func(*process) *pulls {
			return &pulls{page: func(_ string, _ replication.Pull, _ uint64, page *replication.Page) { page.Incomplete = false }}
		}),
		"pull resumed at a cursor with a fresh set": {mix: &pulling, config: func(_ *process, cfg *replication.Config) {
			cfg.Peers = &resuming{Peers: cfg.Peers, cursors: make(map[string]uint64)}
		}},
		"undurable dots told": {mix: &writing, config: func(_ *process, cfg *replication.Config) {
			cfg.Store = &undurable{Store: cfg.Store}
		}},
	} {
		mutants[name] = m
	}
}
