package check

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/node/internal/sleep"
)

const (
	// burst is how long clients work before they rest, all at the same moments: wrong orders show
	// where clients meet.
	burst = 100 * time.Millisecond
	// slow is how long a request takes that its client does not rest after: a cluster that is slow
	// gets fewer requests in any case, and clients that wait show what is wrong with it.
	slow = 50 * time.Millisecond
	// waitPause is between two looks at what takes milliseconds.
	waitPause = 2 * time.Millisecond
	// maxOperations ends a round early, so that its history fits into memory and is soon checked.
	maxOperations = 100_000
	// retryPause is after a request that was not served.
	retryPause = 250 * time.Millisecond
	// maxRetryPause is as long as that gets at the end of a round. The history has each request, also
	// of a day without a majority.
	maxRetryPause = 2 * time.Second
	// settings are the settings that clients alternate between: the default level, quorum, and
	// conditional writes. All of them are linearizable.
	settings = "dqc"
	// mixedSetting combines plain writes with updates on one key. It is added once all members run
	// release 1.2.0, because earlier releases are known to fail it.
	mixedSetting = "m"
	// redisSettings are the settings of one client per server if Config.Redis is set: sessions and
	// counters.
	redisSettings = "sn"
)

// runRound runs clients on new keys until the round is over or ctx is done, and checks their results.
func (r *run) runRound(ctx context.Context, n int) {
	began := time.Now()
	h := history.New()
	r.History = h
	prefix := fmt.Sprintf("%sr%d", r.Config.Prefix, n)
	plain := settings
	if r.members.upgradedSince(began) {
		plain += mixedSetting
	}
	mixed := plain
	if r.Redis {
		mixed = redisSettings
	}
	load := &history.Clients{
		History: h, Nodes: r.endpoints, Prefix: prefix, Plain: plain, Mixed: mixed, Seed: rand.Uint64(),
		Rest: func(_ *rand.Rand, o history.Operation) time.Duration { return r.restAfter(o) },
	}
	watches := watchAll(r.each, prefix)
	defer watches.stopAll()
	load.PutOnce()
	load.Start()
	r.waitUntil(ctx, h, began.Add(r.Round/2))
	load.DeleteOnce(r.members.presentServers())
	r.waitUntil(ctx, h, began.Add(r.Round))
	load.Stop()
	last, err := r.readAll(ctx, load)
	r.judgeHistory(h, began)
	if err == nil && len(r.Wrong) == 0 {
		r.Wrong, err = watches.compareEvents(r.members, last, func() (map[string]history.Operation, error) { return r.readAll(ctx, load) })
	}
	r.Recovered = err == nil
	if len(r.Wrong) > 0 {
		return
	}
	cleaning, cancel := context.WithTimeout(context.WithoutCancel(ctx), history.Patience)
	defer cancel()
	// What is left after an error is deleted at the end of the run.
	if _, err := r.each[0].DeletePrefix(cleaning, client.PrefixDeletion{Prefix: prefix}); err == nil {
		r.copies.recordDeleted(h.Operations)
	}
}

// restAfter returns how long a client rests after an operation.
func (cfg Config) restAfter(o history.Operation) time.Duration {
	if o.Status == 0 || o.Status >= http.StatusInternalServerError {
		return retryPause
	}
	if o.End-o.Start > slow {
		return 0
	}
	interval := burst * 100 / time.Duration(cfg.Load)
	now := time.Duration(time.Now().UnixNano()) % interval
	if now < burst {
		return 0
	}
	return interval - now
}

// waitUntil waits until then, while clients work.
func (r *run) waitUntil(ctx context.Context, h *history.History, until time.Time) {
	for time.Now().Before(until) && ctx.Err() == nil && h.Len() < maxOperations {
		r.reportProgress(h, false)
		pause(ctx, min(time.Until(until), pollPause))
	}
}

// pause waits for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) { _ = sleep.For(ctx, d) }

// reportProgress tells how far the run is.
func (r *run) reportProgress(h *history.History, waiting bool) {
	if r.Progress == nil {
		return
	}
	counts, _ := r.members.currentCounts()
	counts.Operations += uint64(h.Len())
	r.Progress(Progress{Counts: counts, Down: r.members.absentMembers(), Waiting: waiting})
}

// errNoAnswer is why not every key could be read.
var errNoAnswer = errors.New("no server is available")

// readAll reads every key of a round through each server that serves reads, and through one at
// least, and returns what was read last. It waits for that as long as ctx lets it and Recovery
// longer.
func (r *run) readAll(ctx context.Context, load *history.Clients) (map[string]history.Operation, error) {
	for load.Pending() > 0 { // these writes may still happen
		time.Sleep(waitPause)
	}
	last := map[string]history.Operation{}
	unread := load.History.Keys()
	var deadline time.Time
	for wait := retryPause; ; wait = min(2*wait, maxRetryPause) {
		for o := range r.readThroughAll(load, unread) {
			last[o.Key] = o
			delete(unread, o.Key)
		}
		if len(unread) == 0 {
			return last, nil
		}
		r.reportProgress(load.History, true)
		if ctx.Err() != nil && deadline.IsZero() {
			deadline = time.Now().Add(r.Recovery)
		}
		if !deadline.IsZero() && time.Now().After(deadline) {
			return last, errNoAnswer
		}
		time.Sleep(wait)
	}
}

// readThroughAll has all servers read keys side by side, each until it does not serve one.
func (r *run) readThroughAll(load *history.Clients, keys map[string]string) iter.Seq[history.Operation] {
	names := slices.Sorted(maps.Keys(keys))
	read := make([][]history.Operation, len(r.endpoints))
	var work sync.WaitGroup
	for node := range r.endpoints {
		work.Go(func() {
			for _, key := range names {
				o := load.Send(history.Operation{Kind: history.Get, Key: key, Setting: keys[key], Node: node})
				if !o.Answered() {
					return
				}
				read[node] = append(read[node], o)
			}
		})
	}
	work.Wait()
	return slices.Values(slices.Concat(read...))
}

// judgeHistory looks for results that no correct cluster returns.
func (r *run) judgeHistory(h *history.History, began time.Time) {
	legacy := !r.members.upgradedSince(began)
	if legacy {
		r.members.countLegacyRound()
	}
	for _, letter := range slices.Sorted(maps.Keys(history.Settings)) {
		if setting := history.Settings[letter]; setting.Quorate && !(legacy && setting.Mixed) {
			found := history.OrderOf(h.Operations, letter, orderLimit)
			r.Wrong = append(r.Wrong, found.Violations(legacy)...)
			r.members.countUndecided(found.Undecided)
		}
	}
	r.Wrong = append(r.Wrong, history.Check(h.Operations, history.Circumstances{Legacy: legacy})...)
	r.members.recordOperations(began, slices.Clone(h.Operations)...)
}
