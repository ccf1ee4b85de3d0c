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
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/node/sleep"
)

const (
	// burst is how long clients run between pauses. All clients run at the same moments, because
	// ordering bugs need contention.
	burst = 100 * time.Millisecond
	// slow is the latency above which a client does not pause. A slow cluster gets few requests
	// anyway, and continuous requests are more likely to expose its problem.
	slow = 50 * time.Millisecond
	// waitPause is the polling interval for conditions that take milliseconds.
	waitPause = 2 * time.Millisecond
	// maxOperations stops a round early, so that its history fits into memory and is checked
	// quickly.
	maxOperations = 100_000
	// retryPause is the pause after a failed request.
	retryPause = 250 * time.Millisecond
	// maxRetryPause limits the backoff of the final reads. The backoff keeps the history small
	// during a long outage, because every request is recorded.
	maxRetryPause = 2 * time.Second
	// settings are the settings that clients alternate between: the default level, quorum, and
	// conditional writes. All of them are linearizable.
	settings = "dqc"
	// mixedSetting combines plain writes with updates on one key.
	mixedSetting = "m"
	// redisSettings are the settings of one client per server if Config.Redis is set: sessions and
	// counters.
	redisSettings = "sn"
)

// runRound runs clients on new keys until the round is over or ctx is done, and checks their
// results.
func (r *run) runRound(ctx context.Context, n int) {
	began := time.Now()
	h := history.New()
	r.History = h
	prefix := fmt.Sprintf("%sr%d", r.Config.Prefix, n)
	plain := settings + mixedSetting
	// One client per server writes at quorum while the others use the default level. Its writes show that a
	// majority was available during a history.Outage.
	mixed := strings.Replace(plain, "d", "q", 1)
	if r.Redis {
		mixed = redisSettings
	}
	load := &history.Clients{
		History: h, Nodes: r.endpoints, Prefix: prefix, Plain: plain, Mixed: mixed, Seed: rand.Uint64(),
		HasCounter:  true,
		RedisPrefix: r.RedisPrefix,
		Rest:        func(_ *rand.Rand, o history.Operation) time.Duration { return r.restAfter(o) },
	}
	watches := watchAll(r.each, prefix, r.RedisPrefix)
	defer watches.stopAll()
	load.PutOnce()
	load.Start()
	transactions := r.startTransactions(prefix)
	r.waitUntil(ctx, h, began.Add(r.Round/2))
	load.DeleteOnce(r.members.presentServers())
	r.waitUntil(ctx, h, began.Add(r.Round))
	load.Stop()
	if transactions != nil {
		transactions.Stop()
	}
	last, err := r.readAll(ctx, load)
	r.judgeHistory(h, began)
	if err == nil && len(r.Violations) == 0 {
		reread := func() (map[string]history.Operation, error) { return r.readAll(ctx, load) }
		var wrong []history.Violation
		wrong, err = watches.compareEvents(r.members, last, reread)
		r.report(wrong...)
	}
	if err == nil && transactions != nil {
		err = r.judgeTransactions(ctx, transactions)
	}
	r.Recovered = err == nil
	if len(r.Violations) > 0 {
		return
	}
	cleaning, cancel := context.WithTimeout(context.WithoutCancel(ctx), history.ClientTimeout)
	defer cancel()
	// Keys that remain after an error are deleted at the end of the run.
	if r.deleteKeys(cleaning, prefix) == nil {
		r.copies.recordDeleted(h.Operations)
	}
}

// restAfter returns how long a client pauses after an operation.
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

// waitUntil reports progress until the given time, until ctx is done, or until the history is full.
func (r *run) waitUntil(ctx context.Context, h *history.History, until time.Time) {
	for time.Now().Before(until) && ctx.Err() == nil && h.Len() < maxOperations {
		r.reportProgress(h, false)
		pause(ctx, min(time.Until(until), pollPause))
	}
}

// pause waits for d, or until ctx is done.
func pause(ctx context.Context, d time.Duration) { _ = sleep.For(ctx, d) }

// reportProgress calls Config.Progress.
func (r *run) reportProgress(h *history.History, waiting bool) {
	if r.Progress == nil {
		return
	}
	counts, _ := r.members.currentCounts()
	counts.Operations += uint64(h.Len())
	r.Progress(Progress{Counts: counts, Down: r.members.absentMembers(), Waiting: waiting})
}

// errUnavailable means that some keys could not be read from any server.
var errUnavailable = errors.New("no server is available")

// readAll reads every key of a round through each available server, and returns the last read of
// each key. It retries until every key has been read, for at most Config.Recovery after ctx is
// done.
// It stops earlier once a violation has been found.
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
		// The cluster may never recover from a loss of data, so a known violation must not wait for
		// that.
		_ = r.collectViolations() // a later call returns the error of the ledger file again
		if len(r.Violations) > 0 {
			return last, errUnavailable
		}
		if ctx.Err() != nil && deadline.IsZero() {
			deadline = time.Now().Add(r.Recovery)
		}
		if !deadline.IsZero() && time.Now().After(deadline) {
			return last, errUnavailable
		}
		time.Sleep(wait)
	}
}

// readThroughAll reads the keys through all servers concurrently, and returns the successful reads.
// It stops using a server after its first failure.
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

// judgeHistory checks the history of a round, and passes its operations to the observer.
func (r *run) judgeHistory(h *history.History, began time.Time) {
	for _, letter := range slices.Sorted(maps.Keys(history.Settings)) {
		if setting := history.Settings[letter]; setting.Quorate {
			found := history.OrderOf(h.Operations, letter, orderLimit)
			r.report(found.Violations()...)
			r.members.countUndecided(found.Undecided)
		}
	}
	r.report(history.Check(h.Operations)...)
	r.members.recordOperations(began, slices.Clone(h.Operations)...)
}
