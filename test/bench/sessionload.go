//go:build linux

package main

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	sessionRate        = 1000 // requests per second
	sessionConnections = 32   // per server
	sessionTimeout     = time.Second
	readsPerWrite      = 19
)

// sessionLoad sends requests for random keys to random servers on a fixed schedule, like applications behind a load
// balancer. Latency counts from the scheduled time.
type sessionLoad struct {
	ctx     context.Context
	servers []string
	keys    []string
	// stop stops the schedule and waits for all requests. It may be called more than once.
	stop func()

	mu       sync.Mutex // guards the fields below
	pools    map[int]*sessionPool
	results  sessionResults
	failedAt time.Time
}

// sessionPool is the connections to one server, and the scheduled times of the requests that wait for them.
type sessionPool struct {
	due     chan time.Time
	clients sync.WaitGroup
}

type sessionResults struct {
	calls    latencies   // of all requests
	failures []time.Time // the scheduled times of the failed ones
	// delay is the longest time by which the scheduler was late, which reveals a stall of this process or its machine.
	delay time.Duration
}

// sessionEvent is something that has happened to the servers, such as "the start of n0".
type sessionEvent struct {
	name string
	at   time.Time
}

// describeFailures lists the periods with failed requests, each relative to the latest event before it. failures and
// events must be sorted by time, and there must be an event.
func describeFailures(failures []time.Time, events []sessionEvent) string {
	var periods []string
	for len(failures) > 0 {
		count := 1
		for count < len(failures) && failures[count].Sub(failures[count-1]) < sessionTimeout {
			count++
		}
		latest := events[0]
		for _, e := range events {
			if !e.at.After(failures[0]) {
				latest = e
			}
		}
		periods = append(periods, fmt.Sprintf("%d from %.1f to %.1f s after %s", count,
			failures[0].Sub(latest.at).Seconds(), failures[count-1].Sub(latest.at).Seconds(), latest.name))
		failures = failures[count:]
	}
	return strings.Join(periods, "; ")
}

// startSessionLoad starts to send requests to all servers.
func startSessionLoad(ctx context.Context, servers, keys []string) *sessionLoad {
	l := &sessionLoad{ctx: ctx, servers: servers, keys: keys, pools: make(map[int]*sessionPool)}
	for i := range servers {
		l.serve(i)
	}
	scheduling, cancel := context.WithCancel(ctx)
	var scheduler sync.WaitGroup
	scheduler.Go(func() {
		for due := time.Now(); sleepFor(scheduling, time.Until(due)) == nil; due = due.Add(time.Second / sessionRate) {
			if !l.dispatch(due) {
				l.record(due, false)
			}
		}
	})
	l.stop = func() {
		cancel()
		scheduler.Wait()
		for i := range servers {
			l.withdraw(i)
		}
	}
	return l
}

// dispatch queues a request for a random server, and reports whether that was possible.
func (l *sessionLoad) dispatch(due time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.results.delay = max(l.results.delay, time.Since(due))
	pools := slices.Collect(maps.Values(l.pools))
	if len(pools) == 0 {
		return false
	}
	select {
	case pools[rand.IntN(len(pools))].due <- due:
		return true
	default:
		return false
	}
}

// serve sends requests to server i from now on.
func (l *sessionLoad) serve(i int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pools[i] != nil {
		return
	}
	pool := &sessionPool{due: make(chan time.Time, 2*sessionRate)}
	l.pools[i] = pool
	for range sessionConnections {
		pool.clients.Go(func() { l.runClient(&system{servers: l.servers[i:]}, pool.due) })
	}
}

// withdraw sends no further requests to server i, and waits for those in progress.
func (l *sessionLoad) withdraw(i int) {
	l.mu.Lock()
	pool := l.pools[i]
	delete(l.pools, i)
	l.mu.Unlock()
	if pool != nil {
		close(pool.due)
		pool.clients.Wait()
	}
}

// runClient sends the requests that have not timed out in the queue. It reconnects after an error.
func (l *sessionLoad) runClient(server *system, queue <-chan time.Time) {
	value := strings.Repeat("v", diskValueSize)
	var c *appClient
	for due := range queue {
		if c == nil {
			c, _ = dialApp(l.ctx, server, 0) // the request fails below
		}
		if c == nil || time.Since(due) > sessionTimeout {
			l.record(due, false)
			continue
		}
		key := l.keys[rand.IntN(len(l.keys))]
		if rand.IntN(1+readsPerWrite) == 0 {
			c.add("SET", key, value, "EX", "86400")
		} else {
			c.add("GET", key)
		}
		err := check(c.roundTrip())
		l.record(due, err == nil)
		if err != nil {
			c.conn.Close()
			c = nil
		}
	}
	if c != nil {
		c.conn.Close()
	}
}

// record adds a request. One without a reply in time counts with at least the timeout.
func (l *sessionLoad) record(due time.Time, hasReply bool) {
	took := time.Since(due)
	l.mu.Lock()
	defer l.mu.Unlock()
	if !hasReply || took > sessionTimeout {
		took = max(took, sessionTimeout)
		l.results.failures = append(l.results.failures, due)
		l.failedAt = time.Now()
	}
	l.results.calls = append(l.results.calls, took)
}

// cut returns the results since the last call, with sorted latencies and failures.
func (l *sessionLoad) cut() sessionResults {
	l.mu.Lock()
	results := l.results
	l.results = sessionResults{}
	l.mu.Unlock()
	slices.Sort(results.calls)
	slices.SortFunc(results.failures, time.Time.Compare)
	return results
}

// sinceFailure returns the time since the last failed request, which is centuries if there was none.
func (l *sessionLoad) sinceFailure() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.failedAt)
}
