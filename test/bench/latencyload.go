//go:build linux

package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// sessions are the keys of one database. Clients use them in rotation, so that no key is hot.
type sessions struct {
	count int64
	used  atomic.Int64
}

var sessionValue = bytes.Repeat([]byte("v"), 200)

func (k *sessions) next() string { return "s" + strconv.FormatInt(k.used.Add(1)%k.count, 10) }

// storeSessions stores at least count keys where w uses them. It uses the last server, so that the
// workloads on the first one do not find the keys among its recent writes.
func storeSessions(ctx context.Context, s distantSystem, w latencyWorkload, count int) (*sessions, error) {
	const writers = 200
	each := (count + writers - 1) / writers
	keys := &sessions{count: int64(each * writers)}
	errs := make([]error, writers)
	var running sync.WaitGroup
	for i := range writers {
		running.Go(func() {
			c, err := s.connect(ctx, nodes-1, latencyWorkload{usesDatabase: w.usesDatabase, usesHTTP: !w.usesDatabase})
			if err == nil {
				defer c.Close()
			}
			for n := 0; n < each && err == nil; n++ {
				err = cmp.Or(c.do(storeRequest{isWrite: true, key: keys.next(), value: sessionValue}), ctx.Err())
			}
			errs[i] = err
		})
	}
	running.Wait()
	return keys, cmp.Or(errs...)
}

// latencySample is the result of a workload on one system.
type latencySample struct {
	mu                     sync.Mutex // guards all fields during a round
	reads, writes, pickups latencies
	pings                  latencies
	errors                 int
	firstError             error
}

// latencyRound is one run of a workload on one system.
type latencyRound struct {
	latencyWorkload
	system distantSystem
	keys   *sessions
	pause  time.Duration // the mean time between a client's requests
	start  time.Time     // the end of the warm-up
	sample *latencySample
}

// run adds the results of the round to r.sample. Failed requests are counted there, and are not an error.
func (r *latencyRound) run(ctx context.Context, warmup, duration time.Duration) error {
	first, err := r.system.bestServer()
	if err != nil {
		return err
	}
	clients := make([]latencyClient, r.clients+r.workers)
	for i := range clients {
		clients[i], err = r.system.connect(ctx, first+i%r.servers, r.latencyWorkload)
		if err != nil {
			return err
		}
		defer clients[i].Close()
	}
	r.start = time.Now().Add(warmup)
	round, cancel := context.WithDeadline(ctx, r.start.Add(duration))
	defer cancel()
	var running sync.WaitGroup
	for _, c := range clients[:r.clients] {
		running.Go(func() { r.runClient(round, c) })
	}
	for _, c := range clients[r.clients:] {
		running.Go(func() { r.runWorker(round, c) })
	}
	pings, err := pingRepeatedly(ctx, r.system.hosts, warmup+duration)
	running.Wait()
	r.sample.pings = append(r.sample.pings, pings...)
	return err
}

// runClient sends requests until ctx is done. Its pauses are exponentially distributed, like the
// arrivals of independent users.
func (r *latencyRound) runClient(ctx context.Context, c latencyClient) {
	for sleepFor(ctx, time.Duration(rand.ExpFloat64()*float64(r.pause))) == nil {
		sent := time.Now()
		switch choice := rand.Float64(); {
		case choice < 0.8:
			r.record(&r.sample.reads, sent, c.do(storeRequest{key: r.keys.next()}))
		case choice < 0.9 && r.workers > 0:
			_, err := c.command("LPUSH", "jobs", strconv.FormatInt(sent.UnixNano(), 10))
			r.record(&r.sample.writes, sent, err)
		default:
			err := c.do(storeRequest{isWrite: true, key: r.keys.next(), value: sessionValue})
			r.record(&r.sample.writes, sent, err)
		}
	}
}

// runWorker pops jobs until ctx is done and the queue is empty. A job is the time of its LPUSH.
func (r *latencyRound) runWorker(ctx context.Context, c latencyClient) {
	for {
		reply, err := c.command("BRPOP", "jobs", "2")
		var pushed int64
		if reply != nil {
			_, err = fmt.Sscanf(string(reply), "jobs %d", &pushed)
		}
		if reply != nil || err != nil {
			r.record(&r.sample.pickups, time.Unix(0, pushed), err)
		}
		// The pause keeps a worker with a broken connection from spinning.
		if reply == nil && sleepFor(ctx, r.pause) != nil {
			return
		}
	}
}

// record notes the end of a request. During the warm-up, only errors count.
func (r *latencyRound) record(into *latencies, sent time.Time, err error) {
	took := time.Since(sent)
	r.sample.mu.Lock()
	defer r.sample.mu.Unlock()
	switch {
	case err != nil:
		r.sample.errors++
		r.sample.firstError = cmp.Or(r.sample.firstError, err)
	case sent.After(r.start):
		*into = append(*into, took)
	}
}
