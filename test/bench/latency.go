//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// latencyWorkload is traffic like that of a web application, which mostly reads sessions.
type latencyWorkload struct {
	name                   string
	clients, servers       int
	workers                int // further clients, which wait in BRPOP
	usesDatabase, usesHTTP bool
	runsOnEtcd             bool
}

var latencyWorkloads = []latencyWorkload{
	{name: "atomic, one client", clients: 1, servers: 1, usesDatabase: true, runsOnEtcd: true},
	{name: "atomic, 18 on one node", clients: 18, servers: 1, usesDatabase: true, runsOnEtcd: true},
	{name: "atomic, 18 on three nodes", clients: 18, servers: 3, usesDatabase: true, runsOnEtcd: true},
	{name: "atomic, 18 on three nodes, BRPOP", clients: 18, servers: 3, usesDatabase: true, workers: 6},
	{name: "atomic, 18 on three nodes, HTTP", clients: 18, servers: 3, usesDatabase: true, usesHTTP: true},
	{name: "plain keys, 18 on one node, HTTP", clients: 18, servers: 1, usesHTTP: true},
	{name: "plain keys, 18 on three nodes, HTTP", clients: 18, servers: 3, usesHTTP: true},
}

const latencyText = `
The mean latency of a read / a write, and with BRPOP also the time from LPUSH to the worker. "link" is the median
round-trip time between the servers, measured before they start, and is the unit of "round trips". "ping" is the mean
round-trip time under load. If it is much higher, the machine was short of CPU time. On etcd, clients on one node use
the leader.`

// measureLatency runs the chosen workloads with each of the links.
func (b *bench) measureLatency(ctx context.Context, binary string, rivals []rival) (*table, error) {
	// Creating a host ends a thread, which must not be the one that starts the servers.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	workloads := slices.DeleteFunc(slices.Clone(latencyWorkloads), func(w latencyWorkload) bool {
		return !b.chosen.MatchString(w.name)
	})
	if len(workloads) == 0 {
		return nil, fmt.Errorf("-work %s matches no workload", b.only)
	}
	programs := distantPrograms(binary, rivals)
	t := &table{header: []string{"link", "clients", "system", "ms", "round trips", "requests", "errors", "ping"}}
	for _, milliseconds := range b.links {
		run := linkRun{
			bench: b, link: time.Duration(milliseconds) * time.Millisecond, workloads: workloads,
			stored: make(map[sessionStore]*sessions),
		}
		if err := run.measure(ctx, programs, t); err != nil {
			return t, fmt.Errorf("links of %v: %w", run.link, err)
		}
	}
	return t, nil
}

// linkRun measures all workloads with one round-trip time.
type linkRun struct {
	*bench
	link      time.Duration
	workloads []latencyWorkload
	systems   []distantSystem
	stored    map[sessionStore]*sessions
}

// sessionStore identifies a database of a system.
type sessionStore struct {
	system       string
	usesDatabase bool
}

// measure adds its results to t. It starts new clusters, because nodes remember their shortest round trips.
func (r *linkRun) measure(ctx context.Context, programs []rival, t *table) error {
	dir, err := os.MkdirTemp(r.dir, "latency")
	if err != nil {
		return err
	}
	hosts, err := cluster.NewHosts(nodes)
	if err != nil {
		return err
	}
	defer hosts.Close()
	roundTrip, err := r.delayLinks(ctx, hosts)
	if err != nil {
		return err
	}
	for i, p := range programs {
		s := newDistantSystem(hosts, p.name, p.program, dir, 9000+2*i)
		defer s.close()
		if err := s.start(ctx); err != nil {
			return err
		}
		r.systems = append(r.systems, s)
	}
	for _, w := range r.workloads {
		able := slices.DeleteFunc(slices.Clone(r.systems), func(s distantSystem) bool {
			return s.isEtcd() && !w.runsOnEtcd
		})
		samples := make([]latencySample, len(able))
		for range r.rounds {
			for i, s := range able {
				if err := r.runRound(ctx, s, w, &samples[i]); err != nil {
					return fmt.Errorf("%s: %s: %w", w.name, s.name, err)
				}
			}
		}
		for i, s := range able {
			sample := &samples[i]
			t.addRow(formatDuration(roundTrip), w.name, s.name,
				sample.formatMeans(w, time.Millisecond), sample.formatMeans(w, roundTrip),
				formatCount(float64(len(sample.reads)+len(sample.writes))), strconv.Itoa(sample.errors),
				formatDuration(sample.pings.mean()))
		}
	}
	return nil
}

// delayLinks gives the links a round-trip time of r.link, and returns the time that it then measures.
// Forwarding adds a few tenths of a millisecond, so a first measurement corrects the delay.
func (r *linkRun) delayLinks(ctx context.Context, hosts *cluster.Hosts) (time.Duration, error) {
	measure := func(delay time.Duration) (time.Duration, error) {
		hosts.Shape(cluster.Link{Delay: delay / 2})
		pings, err := pingRepeatedly(ctx, hosts, min(r.duration, 2*time.Second))
		return pings.quantile(0.5), err
	}
	uncorrected, err := measure(r.link)
	if err != nil {
		return 0, err
	}
	const maxOverhead = 600 * time.Microsecond // anything more is noise from a busy machine
	return measure(r.link - min(uncorrected-r.link, maxOverhead))
}

// meanPause returns the mean time between a client's requests. It is proportional to the link's
// round-trip time, so that requests overlap equally often on every link.
func (r *linkRun) meanPause(w latencyWorkload) time.Duration {
	if w.clients == 1 {
		return r.link
	}
	return time.Duration(r.pause) * r.link
}

// runRound runs w once on s. It first stores the keys, unless an earlier round has.
func (r *linkRun) runRound(ctx context.Context, s distantSystem, w latencyWorkload, sample *latencySample) error {
	store := sessionStore{s.name, w.usesDatabase}
	if r.stored[store] == nil {
		keys, err := storeSessions(ctx, s, w, r.neededKeys(w.usesDatabase))
		if err != nil {
			return fmt.Errorf("store the keys: %w", err)
		}
		r.stored[store] = keys
		if err := s.awaitQuietDisk(ctx); err != nil {
			return err
		}
	}
	round := latencyRound{latencyWorkload: w, system: s, keys: r.stored[store], pause: r.meanPause(w), sample: sample}
	if err := round.run(ctx, r.warmup, r.duration); err != nil {
		return err
	}
	r.logProgress("%-44s %-7s %s ms", r.link.String()+", "+w.name, s.name, sample.formatMeans(w, time.Millisecond))
	if sample.errors > 0 {
		r.logProgress("%d errors, the first: %v", sample.errors, sample.firstError)
	}
	return s.awaitQuietDisk(ctx)
}

// neededKeys returns the number of requests that a database can expect, but at most -keys.
func (r *linkRun) neededKeys(usesDatabase bool) int {
	requests := 1
	for _, w := range r.workloads {
		if w.usesDatabase == usesDatabase {
			requests += r.rounds * w.clients * int((r.warmup+r.duration)/(r.meanPause(w)+r.link))
		}
	}
	return min(requests, r.keys)
}

// pingRepeatedly pings the hosts from each other for d, and returns the sorted round-trip times.
func pingRepeatedly(ctx context.Context, hosts *cluster.Hosts, d time.Duration) (all latencies, err error) {
	for end := time.Now().Add(d); err == nil && time.Now().Before(end); {
		var took time.Duration
		took, err = hosts.Ping(len(all)%nodes, (len(all)+1)%nodes)
		if err != nil {
			return nil, fmt.Errorf("ping: %w", err)
		}
		all = append(all, took)
		err = sleepFor(ctx, 20*time.Millisecond) // keeps the pings from adding load
	}
	slices.Sort(all)
	return all, err
}

// formatMeans returns the mean latencies as multiples of unit, with a dash where no request succeeded.
func (s *latencySample) formatMeans(w latencyWorkload, unit time.Duration) string {
	kinds := []latencies{s.reads, s.writes}
	if w.workers > 0 {
		kinds = append(kinds, s.pickups)
	}
	var cells []string
	for _, kind := range kinds {
		cell := "-"
		if len(kind) > 0 {
			cell = formatDigits(float64(kind.mean()) / float64(unit))
		}
		cells = append(cells, cell)
	}
	return strings.Join(cells, " / ")
}
