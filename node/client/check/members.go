package check

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/client/history"
)

const (
	// pollPause is between two requests to a server for the members, pollLimit how long it may
	// take to answer: it has that in memory.
	pollPause = 250 * time.Millisecond
	pollLimit = time.Second
	// before and after are how long around a request a majority must have been there for its
	// failure to count. Members learn of a death within some seconds, and clients of a restart
	// within one.
	before = time.Second
	after  = 6 * time.Second
	// viewsKept is for how long it is known what servers said. A failure that is judged later, since
	// its round took so long, does not count.
	viewsKept = 3 * time.Minute
	// maxFailures is how many failed requests are kept until it is known whether they count. During
	// an outage nearly all of them do not.
	maxFailures = 10_000
)

// view is what one server said of the members.
type view struct {
	from, to time.Time
	err      error
	self     string          // its id
	absent   map[string]bool // ids of members that it does not see alive
	known    int
	fetches  bool // a member catches up
}

// failure is a request that was refused or late.
type failure struct {
	history.Operation
	from, to time.Time
}

// observer asks all servers for the members, and judges by that which failed requests break a
// promise.
type observer struct {
	servers []*client.Client // one each
	names   map[string]string

	mu    sync.Mutex // guards the fields below, and names
	views [][]view   // by server, of the time that failures may need
	down  map[string]bool
	whole time.Time // since when none is down or fetches what it missed; zero: one is or does
	// legacyAt and upgradedAt are when a server last reported that some member runs a release before
	// 1.2.0, and that none does.
	legacyAt, upgradedAt time.Time
	failures             []failure
	counts               Counts
	slowest              time.Duration
}

func newObserver(servers []*client.Client) *observer {
	return &observer{servers: servers, names: map[string]string{}, views: make([][]view, len(servers)), down: map[string]bool{}}
}

// startPolling asks until ctx ends.
func (b *observer) startPolling(ctx context.Context) (wait func()) {
	var work sync.WaitGroup
	for i := range b.servers {
		work.Go(func() {
			for ctx.Err() == nil {
				b.pollServer(ctx, i)
				pause(ctx, pollPause)
			}
		})
	}
	return work.Wait
}

// pollServer asks one server.
func (b *observer) pollServer(ctx context.Context, server int) {
	limited, cancel := context.WithTimeout(ctx, pollLimit)
	defer cancel()
	v := view{from: time.Now(), absent: map[string]bool{}}
	m, err := b.servers[server].Members(limited)
	if ctx.Err() != nil {
		return
	}
	v.to = time.Now()
	v.err = err
	v.self = m.SelfID
	v.known = m.Known
	b.mu.Lock()
	defer b.mu.Unlock()
	if slices.ContainsFunc(m.Members, func(member client.Member) bool { return member.Protocol == 0 }) {
		b.legacyAt = v.to
	} else if err == nil {
		b.upgradedAt = v.to
	}
	for _, member := range m.Members {
		b.names[member.ID] = member.Name
		v.fetches = v.fetches || member.Progress != nil
		if !member.Learner && (member.State != "alive" || !member.Synced || member.Disk != "") {
			v.absent[member.ID] = true
		}
	}
	all := b.views[server]
	if v.err != nil && len(all) > 0 { // it is the member that it was
		v.self = all[len(all)-1].self
	}
	all = append(all, v)
	if first := slices.IndexFunc(all, func(v view) bool { return time.Since(v.to) < viewsKept }); first > 0 {
		all = slices.Delete(all, 0, first)
	}
	b.views[server] = all
	b.countOutages()
}

// awaitFirstView waits until a server has listed the members, for at most pollLimit.
func (b *observer) awaitFirstView(ctx context.Context) {
	for began := time.Now(); len(b.presentServers()) == 0 && time.Since(began) < pollLimit && ctx.Err() == nil; {
		pause(ctx, waitPause)
	}
}

// upgradedSince reports whether all members are known to have run release 1.2.0 or later since t.
func (b *observer) upgradedSince(t time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	// Servers learn of an upgrade at different times, and each is polled at least this often.
	return !b.upgradedAt.IsZero() && b.legacyAt.Before(t.Add(-pollLimit-pollPause))
}

// countOutages counts the members that went down since it was called last. b.mu is held.
func (b *observer) countOutages() {
	now := map[string]bool{}
	for _, views := range b.views {
		if len(views) == 0 {
			continue
		}
		last := views[len(views)-1]
		if last.err != nil {
			now[last.self] = true
			continue
		}
		if len(last.absent) <= (last.known-1)/2 { // else it is the one that is cut off
			maps.Copy(now, last.absent)
		}
	}
	for id := range now {
		if !b.down[id] {
			b.counts.Outages++
		}
	}
	b.down = now
	incomplete := len(now) > 0 || slices.ContainsFunc(b.views, func(views []view) bool {
		return len(views) == 0 || views[len(views)-1].fetches
	})
	switch {
	case incomplete:
		b.whole = time.Time{}
	case b.whole.IsZero():
		b.whole = time.Now()
	}
}

// presentServers returns the servers that answered when they were asked last.
func (b *observer) presentServers() (servers []int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, views := range b.views {
		if len(views) > 0 && views[len(views)-1].err == nil {
			servers = append(servers, i)
		}
	}
	return servers
}

// wholeSince returns since when all members are there and have all that they missed, as far as they
// know; the zero time if they are not.
func (b *observer) wholeSince() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.whole
}

// absentMembers returns the names of members that are down.
func (b *observer) absentMembers() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var names []string
	for id := range b.down {
		names = append(names, b.names[id])
	}
	slices.Sort(names)
	return names
}

// recordOperations counts operations of a history that began at some time.
func (b *observer) recordOperations(began time.Time, operations ...history.Operation) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, o := range operations {
		b.counts.Operations++
		took := o.End - o.Start
		switch {
		case o.Answered():
			b.slowest = max(b.slowest, took)
			continue
		case o.Status/100 == 4:
			continue // a condition that did not hold
		case took >= history.Patience:
			b.counts.Late++
		default:
			b.counts.Refused++
		}
		// Others may be refused where clients meet, and any where clients ask for too much.
		if o.Setting == "d" && !o.Overloaded && len(b.failures) < maxFailures {
			b.failures = append(b.failures, failure{o, began.Add(o.Start), began.Add(o.End)})
		}
	}
}

// currentCounts returns what was counted so far, and the longest time after which a request was
// served.
func (b *observer) currentCounts() (Counts, time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.counts, b.slowest
}

// countLegacyRound counts a round that was checked by the weaker guarantees of earlier releases.
func (b *observer) countLegacyRound() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.counts.LegacyRounds++
}

// countUndecided counts keys with operations that could not be put in an order in time.
func (b *observer) countUndecided(keys int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.counts.Undecided += keys
}

// awaitVerdict waits until it can be known which failed requests break a promise.
func (b *observer) awaitVerdict() {
	b.mu.Lock()
	var last time.Time
	for _, f := range b.failures {
		if f.to.After(last) {
			last = f.to
		}
	}
	b.mu.Unlock()
	time.Sleep(time.Until(last.Add(after)))
}

// judgeFailures returns the failed requests that break a promise, of those of which that is known
// by now.
func (b *observer) judgeFailures(now time.Time) (wrong []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failures = slices.DeleteFunc(b.failures, func(f failure) bool {
		if now.Before(f.to.Add(after)) {
			return false
		}
		if now.Sub(f.from) < viewsKept-before && b.mustServe(f) {
			wrong = append(wrong, fmt.Sprintf("%v: not served, although a majority was available", f.Operation))
		}
		return true
	})
	return wrong
}

// mustServe reports whether the server of f was there around that time, and with it a majority. A
// late answer counts only if the server gave another one meanwhile: else this program may have been
// suspended. b.mu is held.
func (b *observer) mustServe(f failure) bool {
	late := f.to.Sub(f.from) >= history.Patience
	around := func(v view) bool { return v.to.After(f.from.Add(-before)) && v.from.Before(f.to.Add(after)) }
	absent := map[string]bool{}
	self := ""
	known := 0
	seen := false
	for _, v := range b.views[f.Node] {
		if !around(v) {
			continue
		}
		if v.err != nil {
			return false
		}
		self = v.self
		known = v.known
		seen = seen || !late || v.from.After(f.from) && v.to.Before(f.to)
		maps.Copy(absent, v.absent)
	}
	for i, views := range b.views {
		for _, v := range views {
			switch {
			case i == f.Node || !around(v):
			case v.err != nil:
				absent[v.self] = true
			case v.absent[self]:
				return false
			}
		}
	}
	return seen && len(absent) <= (known-1)/2
}
