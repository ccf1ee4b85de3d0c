package check

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/node/client"
)

const (
	// pollPause is the interval at which each server is polled for the members. pollLimit is the
	// timeout, which is short because servers reply from memory.
	pollPause = 250 * time.Millisecond
	pollLimit = time.Second
	// A failed request is a violation only if a majority was available from marginBefore before its
	// start until marginAfter after its end. Members detect a failure within a few seconds, and
	// clients notice a restart within one.
	marginBefore = time.Second
	marginAfter  = 6 * time.Second
	// viewsKept is how long the results of polls are kept. A failed request that is judged later,
	// because its round took so long, is not reported.
	viewsKept = 3 * time.Minute
	// maxFailures limits the number of failed requests that wait to be judged. During an outage,
	// nearly all of them are excused.
	maxFailures = 10_000
)

// view is the result of polling one server for the members.
type view struct {
	from, to   time.Time
	err        error
	self       string               // the server's member id
	absent     map[string]bool      // the ids of the members that it considers unavailable
	changed    map[string]bool      // the ids of those whose state has changed since the previous poll
	since      map[string]time.Time // when each member entered its state
	known      int
	isLearner  bool // the server is a replica or another node that no majority needs
	catchingUp bool // a member is catching up
}

// changesAfter returns the members whose state has changed between the previous poll and v. A
// suspicion can last only milliseconds, and then shows only in the time of the member's state.
func (v view) changesAfter(previous view) map[string]bool {
	changed := map[string]bool{}
	for id, since := range previous.since {
		if now, isListed := v.since[id]; isListed && !now.Equal(since) {
			changed[id] = true
		}
	}
	return changed
}

// failure is a request that was rejected or timed out.
type failure struct {
	history.Operation
	from, to time.Time
	inOutage bool // see history.Outage
	isRace   bool // see isFirstRace
}

// observer polls all servers for the members, and uses their views to decide which failed requests
// are violations.
type observer struct {
	servers []*client.Client  // one client per server
	names   map[string]string // by member id
	began   time.Time         // the origin of the times in writes

	mu    sync.Mutex // guards the fields below, and names
	views [][]view   // the recent views of each server
	down  map[string]bool
	// healthy is the time since which no member has been down or catching up. It is zero while one
	// is.
	healthy time.Time
	// writes are the recent writes of all clients, in which judgeFailures looks for outages.
	writes   []history.Operation
	failures []failure
	counts   Counts
	slowest  time.Duration
}

func newObserver(servers []*client.Client) *observer {
	return &observer{
		servers: servers,
		names:   map[string]string{},
		began:   time.Now(),
		views:   make([][]view, len(servers)),
		down:    map[string]bool{},
	}
}

// startPolling polls all servers until ctx is done.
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

// pollServer polls one server and records its view.
func (b *observer) pollServer(ctx context.Context, server int) {
	limited, cancel := context.WithTimeout(ctx, pollLimit)
	defer cancel()
	v := view{from: time.Now(), absent: map[string]bool{}, since: map[string]time.Time{}}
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
	for _, member := range m.Members {
		b.names[member.ID] = member.Name
		v.isLearner = v.isLearner || member.ID == m.SelfID && member.Learner
		v.catchingUp = v.catchingUp || member.Progress != nil
		if member.Learner {
			continue
		}
		v.since[member.ID] = member.Since
		if member.State != "alive" || !member.Synced || member.Disk != "" {
			v.absent[member.ID] = true
		}
	}
	all := b.views[server]
	var previous view
	if len(all) > 0 {
		previous = all[len(all)-1]
	}
	v.changed = v.changesAfter(previous)
	if v.err != nil { // assume that the server is still the same member
		v.self = previous.self
		v.isLearner = previous.isLearner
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

// countOutages counts the members that went down since the last call. b.mu must be held.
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
		if len(last.absent) <= (last.known-1)/2 { // otherwise this server is in the minority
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
		if len(views) == 0 {
			return true
		}
		last := views[len(views)-1]
		return last.catchingUp || len(last.absent) > 0 // now is empty if every server is in a minority
	})
	switch {
	case incomplete:
		b.healthy = time.Time{}
	case b.healthy.IsZero():
		b.healthy = time.Now()
	}
}

// presentServers returns the servers that responded to their last poll.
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

// healthySince returns the time since which all members have been available and up to date, or the
// zero time if they are not.
func (b *observer) healthySince() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.healthy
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

// recordOperations counts operations, and keeps the failed ones for judgeFailures. Their times are
// relative to began.
func (b *observer) recordOperations(began time.Time, operations ...history.Operation) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, o := range operations {
		b.counts.Operations++
		if o.Kind != history.Get {
			b.writes = append(b.writes, b.rebase(o, began))
		}
		took := o.End - o.Start
		switch {
		case o.Answered():
			b.slowest = max(b.slowest, took)
			continue
		case o.Status/100 == 4:
			continue // a condition that did not hold
		case took >= history.ClientTimeout:
			b.counts.Late++
		default:
			b.counts.Refused++
		}
		// Other settings may be rejected under contention, and any request under overload. The views
		// cannot disprove a lack of space, which may start and end between two polls.
		isExcused := o.Setting != "d" || o.Overloaded || o.Status == http.StatusInsufficientStorage
		if !isExcused && len(b.failures) < maxFailures {
			b.failures = append(b.failures, failure{
				Operation: o, from: began.Add(o.Start), to: began.Add(o.End), isRace: isFirstRace(o, operations),
			})
		}
	}
}

// rebase converts the times of o, which are relative to began, to times relative to b.began.
func (b *observer) rebase(o history.Operation, began time.Time) history.Operation {
	o.Start += began.Sub(b.began)
	o.End += began.Sub(b.began)
	return o
}

// currentCounts returns the counts so far, and the highest latency of a successful request.
func (b *observer) currentCounts() (Counts, time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.counts, b.slowest
}

// countUndecided counts keys whose linearizability check timed out.
func (b *observer) countUndecided(keys int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.counts.Undecided += keys
}

// awaitVerdict waits until judgeFailures can judge all failed requests.
func (b *observer) awaitVerdict() {
	b.mu.Lock()
	var last time.Time
	for _, f := range b.failures {
		if f.to.After(last) {
			last = f.to
		}
	}
	b.mu.Unlock()
	time.Sleep(time.Until(last.Add(marginAfter)))
}

// judgeFailures returns a violation for each failed request that had to succeed. It keeps the
// failures that are too recent to be judged for a later call.
func (b *observer) judgeFailures(now time.Time) (wrong []history.Violation) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.markOutages(now)
	b.failures = slices.DeleteFunc(b.failures, func(f failure) bool {
		if now.Before(f.to.Add(marginAfter)) {
			return false
		}
		if now.Sub(f.from) < viewsKept-marginBefore && b.mustServe(f) {
			anomaly := history.FailedRequest
			if f.inOutage {
				anomaly = history.DefaultLevelOutage
			}
			wrong = append(wrong, history.Violationf(anomaly,
				"%v: not served, although a majority was available", f.Operation))
		}
		return true
	})
	return wrong
}

// markOutages marks the failures that are part of an outage, and discards the writes that are too
// old to matter for later failures. b.mu must be held.
func (b *observer) markOutages(now time.Time) {
	outages := history.FindOutages(b.writes)
	for i, f := range b.failures {
		o := b.rebase(f.Operation, f.from.Add(-f.Start))
		if slices.ContainsFunc(outages, func(g history.Outage) bool { return g.Covers(o) }) {
			b.failures[i].inOutage = true
		}
	}
	oldest := now.Sub(b.began) - marginAfter
	b.writes = slices.DeleteFunc(b.writes, func(o history.Operation) bool { return o.End < oldest })
}

// mustServe reports whether the server of f and a majority were available around the time of f. A
// timeout only counts if the server responded to a poll meanwhile, because otherwise this process
// may have been suspended. b.mu must be held.
func (b *observer) mustServe(f failure) bool {
	late := f.to.Sub(f.from) >= history.ClientTimeout
	around := func(v view) bool {
		return v.to.After(f.from.Add(-marginBefore)) && v.from.Before(f.to.Add(marginAfter))
	}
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
		maps.Copy(absent, v.changed)
	}
	for i, views := range b.views {
		for _, v := range views {
			switch {
			case i == f.Node || !around(v) || v.isLearner:
			case v.err != nil:
				absent[v.self] = true
			case v.absent[self] || v.changed[self]:
				return false
			}
		}
	}
	if f.isRace && known == 3 && len(absent) > 0 {
		return false
	}
	return seen && len(absent) <= (known-1)/2
}
