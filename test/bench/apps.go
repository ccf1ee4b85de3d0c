//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// appSample is the result of an application workload on one system.
type appSample struct {
	rounds     []float64 // operations per second in each round
	operations int
	cpu        time.Duration // of the servers
	latencies  latencies     // of each call of the workload
	memory     uint64        // bytes of the largest server
}

func (s *appSample) throughput() float64 {
	sorted := slices.Sorted(slices.Values(s.rounds))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// formatRange returns the throughputs of the slowest and the fastest round.
func (s *appSample) formatRange() string {
	return formatCount(slices.Min(s.rounds)) + "–" + formatCount(slices.Max(s.rounds))
}

// formatCPU returns the CPU time per operation in microseconds.
func (s *appSample) formatCPU() string {
	return formatDigits(s.cpu.Seconds() * 1e6 / float64(s.operations))
}

// appOutcome is an application workload and its samples, by the name of the system.
type appOutcome struct {
	workload appWorkload
	samples  map[string]*appSample
}

// measureApps runs the chosen application workloads on snakes, Valkey and the other build, in
// turns. With -churn, it runs them again afterwards.
func (b *bench) measureApps(ctx context.Context, binary string, rivals []rival) (fresh, churned []appOutcome, _ error) {
	workloads := slices.Concat(planAppWorkloads(), planCollections(), planStreams())
	workloads = slices.DeleteFunc(workloads, func(w appWorkload) bool { return !b.chosen.MatchString(w.name) })
	if len(workloads) == 0 && !slices.Contains(b.parts, "work") {
		return nil, nil, fmt.Errorf("-work %s matches no workload", b.only)
	} else if len(workloads) == 0 {
		return nil, nil, nil
	}
	dir := filepath.Join(b.dir, "apps")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, nil, err
	}
	running, stop, err := b.startRedisSystems(ctx, binary, dir, rivals)
	defer stop()
	if err != nil {
		return nil, nil, err
	}
	for _, s := range running {
		if err := s.createDatabase(ctx, binary, "0"); err != nil {
			return nil, nil, err
		}
	}
	stored := make(map[any]bool)
	fresh, err = b.runApps(ctx, binary, running, workloads, stored)
	if err != nil || b.churnTime == 0 {
		return fresh, nil, err
	}
	if err := b.churn(ctx, binary, running); err != nil {
		return fresh, nil, err
	}
	churned, err = b.runApps(ctx, binary, running, workloads, stored)
	return fresh, churned, err
}

// runApps runs each workload on the systems that support it. stored has the data that they already have.
func (b *bench) runApps(
	ctx context.Context, binary string, running []*system, workloads []appWorkload, stored map[any]bool,
) (outcomes []appOutcome, err error) {
	for _, w := range workloads {
		o := appOutcome{w, make(map[string]*appSample)}
		able := slices.DeleteFunc(slices.Clone(running), func(s *system) bool { return s.isTooOldFor(ctx, w) })
		for _, s := range able {
			o.samples[s.name] = new(appSample)
			if w.usesDatabase {
				err = errors.Join(err, s.createDatabase(ctx, binary, benchDatabase))
			}
			if w.groupKey != "" && !stored[w.groupKey] {
				err = errors.Join(err, createGroup(ctx, s, w))
			}
			if !stored[w.data] {
				err = errors.Join(err, storeAppData(ctx, s, w.data))
			}
			if !stored[w.members] {
				err = errors.Join(err, storeCollection(ctx, s, w))
			}
		}
		stored[w.data] = true
		stored[w.members] = true
		stored[w.groupKey] = true
		for range b.rounds {
			for _, s := range able {
				if err == nil {
					err = b.runAppRound(ctx, s, w, o.samples[s.name])
				}
			}
		}
		if err != nil {
			return outcomes, fmt.Errorf("%s: %w", w.name, err)
		}
		outcomes = append(outcomes, o)
	}
	return outcomes, nil
}

// isTooOldFor reports whether s is another build of snakes that lacks a feature of the workload.
func (s *system) isTooOldFor(ctx context.Context, w appWorkload) bool {
	if s.name != "other" {
		return false
	}
	return w.usesDatabase && !s.supportsDatabases(ctx) || w.groupKey != "" && !s.supportsGroups(ctx)
}

// startRedisSystems is startSystems for snakes and the rivals that speak the Redis protocol.
func (b *bench) startRedisSystems(
	ctx context.Context, binary, dir string, rivals []rival,
) (running []*system, stop func(), err error) {
	constructors := []func() (*system, error){func() (*system, error) { return newSnakes("snakes", binary, dir, nil) }}
	for _, r := range rivals {
		if r.version != "" && (r.name == "valkey" || r.name == "other") {
			constructors = append(constructors, func() (*system, error) { return r.newSystem(dir) })
		}
	}
	return b.startSystems(ctx, constructors)
}

// storeAppData loads the scripts and stores the keys of d.
func storeAppData(ctx context.Context, s *system, d appData) error {
	c, err := dialApp(ctx, s, 0)
	if err != nil {
		return err
	}
	defer c.conn.Close()
	_, err = c.add("SCRIPT", "LOAD", releaseScript).add("SCRIPT", "LOAD", limiterScript).roundTrip()
	value := strings.Repeat("v", d.size)
	for i := 0; i < d.count && err == nil; i++ {
		c.add("SET", d.prefix+strconv.Itoa(i), value)
		if c.pending == 500 || len(c.request) > 1<<20 || i == d.count-1 {
			_, err = c.write()
		}
	}
	if err != nil {
		return fmt.Errorf("fill %s: %w", s.name, err)
	}
	return s.awaitQuietDisk(ctx)
}

// runAppRound runs w on s for one round, and adds the result to sample.
func (b *bench) runAppRound(ctx context.Context, s *system, w appWorkload, sample *appSample) error {
	var clients []*appClient
	for id := range cmp.Or(w.connections, baseConnections) {
		c, err := dialWorkload(ctx, s, w, id)
		if err != nil {
			return err
		}
		defer c.conn.Close()
		clients = append(clients, c)
	}
	besideCtx, stopBeside := context.WithCancel(ctx)
	var beside errgroup.Group
	if w.beside != nil {
		beside.Go(func() error { return w.beside(besideCtx) })
	}
	_, warmupErr := driveApp(ctx, clients, w, b.warmup)
	before, usageErr := s.readUsage()
	began := time.Now()
	calls, err := driveApp(ctx, clients, w, b.duration)
	took := time.Since(began)
	after, afterErr := s.readUsage()
	stopBeside()
	memory, memoryErr := s.largestMemory()
	if err := cmp.Or(warmupErr, err, beside.Wait(), usageErr, afterErr, memoryErr); err != nil {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	operations := len(calls) * max(1, w.operations)
	sample.rounds = append(sample.rounds, float64(operations)/took.Seconds())
	sample.operations += operations
	sample.cpu = sample.cpu + after.CPU - before.CPU
	sample.memory = max(sample.memory, memory)
	sample.latencies = append(sample.latencies, calls...)
	slices.Sort(sample.latencies)
	b.logProgress("%-44s %-7s %9.0f/s", w.name, s.name, float64(operations)/took.Seconds())
	return s.awaitQuietDisk(ctx)
}

// driveApp runs w repeatedly on every client for d, at least once, and returns the latency of each
// call.
func driveApp(ctx context.Context, clients []*appClient, w appWorkload, d time.Duration) (latencies, error) {
	calls := make([]latencies, len(clients))
	errs := make([]error, len(clients))
	end := time.Now().Add(d)
	var running sync.WaitGroup
	for i, c := range clients {
		running.Go(func() {
			for began := time.Now(); errs[i] == nil && (began.Before(end) || calls[i] == nil); {
				errs[i] = cmp.Or(w.run(c), context.Cause(ctx))
				ended := time.Now()
				calls[i] = append(calls[i], ended.Sub(began))
				began = ended
			}
		})
	}
	running.Wait()
	return slices.Concat(calls...), cmp.Or(errs...)
}

const appText = `
The same client sends the same commands to the first node of each cluster, unless a workload names 3 nodes. Each round
trip with a write to Valkey ends with "WAIT 2 0". A pipeline, an MGET and a SCAN count once per key. "× valkey" is the
ratio of the median throughputs, "p99" is the latency of a whole pipeline or scan, and "CPU" is the servers' CPU time
per operation.`

// appTable returns the results of the application workloads.
func (r *report) appTable() *table {
	t := &table{header: []string{
		"workload", "system", "operations/s", "min–max", "× valkey", "goal", "p99", "CPU µs", "memory",
	}}
	for _, o := range r.apps {
		for _, name := range systems {
			s := o.samples[name]
			if s == nil {
				continue
			}
			ratio := ""
			goal := ""
			if valkey := o.samples["valkey"]; valkey != nil && name != "valkey" {
				ratio = fmt.Sprintf("%.2f", s.throughput()/valkey.throughput())
			}
			if name == "snakes" && o.workload.goal > 0 {
				goal = fmt.Sprintf("%.2f", o.workload.goal)
			}
			t.addRow(o.workload.name, name,
				formatCount(s.throughput()),
				s.formatRange(),
				ratio, goal,
				formatDuration(s.latencies.quantile(0.99)),
				s.formatCPU(),
				formatMegabytes(s.memory),
			)
		}
	}
	return t
}
