//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/load"
)

// sample is the results of a workload on one system, from one round or from several together.
type sample struct {
	load.Result
	cpu     time.Duration // CPU time of the servers
	client  time.Duration // CPU time of the load generator
	written uint64        // bytes written to the device
	stored  uint64        // bytes of values, on all nodes together; 0 if there are no writes to count
	memory  uint64        // bytes of the largest server
	rounds  []float64     // throughput of each round, the slowest first
}

// Throughput returns the median of the rounds. All other figures are of the rounds together.
func (s sample) Throughput() float64 {
	n := len(s.rounds)
	if n == 0 { // s is a single round that was not added to another sample
		return s.Result.Throughput()
	}
	return (s.rounds[(n-1)/2] + s.rounds[n/2]) / 2
}

// addRound adds the results of another round.
func (s *sample) addRound(round sample) {
	s.rounds = append(s.rounds, round.Throughput())
	slices.Sort(s.rounds)
	s.Add(round.Result)
	s.cpu += round.cpu
	s.client += round.client
	s.written += round.written
	s.stored += round.stored
	s.memory = max(s.memory, round.memory)
}

// perRequest divides a time by the number of requests, failed ones included.
func (s sample) perRequest(d time.Duration) time.Duration {
	return d / time.Duration(max(1, s.Requests()+s.Failures()))
}

// writeAmplification returns how many bytes were written for each byte stored, or 0 if none was.
func (s sample) writeAmplification() float64 {
	if s.stored == 0 {
		return 0
	}
	return float64(s.written) / float64(s.stored)
}

// outcome is a workload and its samples, by the name of the system.
type outcome struct {
	workload workload
	samples  map[string]*sample
}

// runWorkloads runs the workloads on the systems in turns. At first, the systems have no keys.
func (b *bench) runWorkloads(ctx context.Context, systems []*system, workloads []workload) ([]outcome, error) {
	filled := make(map[string]bool)
	fresh := make(map[string]load.Keys)
	var outcomes []outcome
	isDown := false
	for _, c := range workloads {
		if c.down && !isDown {
			isDown = true
			if err := killLastNodes(ctx, systems); err != nil {
				return nil, err
			}
		}
		o := outcome{c, make(map[string]*sample)}
		thorough := b.only != "" || c.isMain()
		rounds := 1
		if thorough {
			rounds = b.rounds
		}
		for range rounds {
			for _, s := range systems {
				if !c.runsOn(s.name, thorough) {
					continue
				}
				at := s.name + c.keyPrefix()
				if !c.fresh && !c.counts && !filled[at] && s.name != "bare" {
					if err := b.storeKeys(ctx, s, c.keyPrefix(), 0, keyCount(c.size, b.keys), c.size); err != nil {
						return nil, err
					}
					filled[at] = true
				}
				if fresh[at] == nil {
					fresh[at] = load.Sequence(0)
				}
				round, err := b.runRound(ctx, s, c, fresh[at])
				if err != nil {
					return nil, fmt.Errorf("%s on %s: %w", c.name(), s.name, err)
				}
				b.logProgress("%-44s %-7s %9.0f/s  p50 %-9v p99 %-9v %s", c.name(), s.name,
					round.Throughput(), round.Quantile(0.5), round.Quantile(0.99), round.Reasons())
				if o.samples[s.name] == nil {
					o.samples[s.name] = new(sample)
				}
				o.samples[s.name].addRound(round)
			}
		}
		outcomes = append(outcomes, o)
	}
	return outcomes, nil
}

// killLastNodes kills the last node of each system, and waits until the others are ready.
func killLastNodes(ctx context.Context, systems []*system) error {
	for _, s := range systems {
		s.killServer(nodes - 1)
	}
	for _, s := range systems { // all clusters detect the failure at the same time
		if err := s.awaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// loadConfig returns the load of workload c on s.
func (b *bench) loadConfig(s *system, c workload, fresh load.Keys) load.Config {
	cfg := load.Config{
		Servers:     s.serversFor(c.op),
		Dial:        s.dial,
		Format:      s.format(c.level, c.level),
		Op:          c.op,
		Connections: c.connections,
		Prefix:      c.keyPrefix(),
		Keys:        load.Uniform(keyCount(c.size, b.keys)),
		Value:       load.Value(c.size),
	}
	switch {
	case c.counts:
		cfg.Format = formatIncrement
		cfg.Keys = load.Uniform(1)
	case c.fresh:
		cfg.Keys = fresh
	case c.op == load.Mix:
		cfg.Keys = load.Zipf(keyCount(c.size, b.keys))
	}
	return cfg
}

// runRound runs a workload on s for one round and measures it.
func (b *bench) runRound(ctx context.Context, s *system, c workload, fresh load.Keys) (sample, error) {
	writtenBefore, err := b.device.bytesWritten()
	if err != nil {
		return sample{}, err
	}
	l, err := load.Start(ctx, b.loadConfig(s, c, fresh))
	if err != nil {
		return sample{}, err
	}
	defer l.Stop()
	if err := sleepFor(ctx, b.warmup); err != nil {
		return sample{}, err
	}
	before, err := s.readUsage()
	if err != nil {
		return sample{}, err
	}
	clientBefore := ownCPU()
	requests := l.Cut().Requests() // the writes of the warmup reach the disk, too
	if err := sleepFor(ctx, b.duration); err != nil {
		return sample{}, err
	}
	round := sample{Result: l.Cut()}
	after, err := s.readUsage()
	if err != nil {
		return sample{}, err
	}
	round.cpu = after.CPU - before.CPU
	round.client = ownCPU() - clientBefore
	requests += round.Requests() + l.Stop().Requests()
	if err := s.awaitQuietDisk(ctx); err != nil {
		return sample{}, err
	}
	writtenAfter, err := b.device.bytesWritten()
	if err != nil {
		return sample{}, err
	}
	if b.device != nil && s.name != "bare" {
		round.written = writtenAfter - writtenBefore
		round.stored = storedBytes(c, requests)
	}
	round.memory, err = s.largestMemory()
	return round, err
}

// storedBytes returns how many bytes of values the running nodes have stored for the requests.
func storedBytes(c workload, requests uint64) uint64 {
	if c.counts {
		return 0 // the numbers are a few bytes
	}
	copies := uint64(nodes)
	if c.down {
		copies--
	}
	switch c.op {
	case load.Put:
		return requests * uint64(c.size) * copies
	case load.Mix:
		return requests / 20 * uint64(c.size) * copies
	}
	return 0
}

// storeLimit is how long storeKeys may take.
const storeLimit = 10 * time.Minute

// storeKeys writes the keys numbered first to end-1, and waits until the disk is quiet. It retries
// failed requests, because a busy cluster may reject some.
func (b *bench) storeKeys(ctx context.Context, s *system, prefix string, first, end uint64, size int) error {
	ctx, cancel := context.WithTimeoutCause(ctx, storeLimit, fmt.Errorf("timed out after %v", storeLimit))
	defer cancel()
	l, err := load.Start(ctx, load.Config{
		Servers:     s.serversFor(load.Put),
		Dial:        s.dial,
		Format:      s.format("", ""),
		Op:          load.Put,
		Prefix:      prefix,
		Value:       load.Value(size),
		Keys:        load.Sequence(first),
		Requests:    end - first,
		Connections: 2 * baseConnections,
		Retry:       true,
	})
	if err != nil {
		return err
	}
	result := l.Wait()
	b.logProgress("%-44s %-7s %9.0f/s  %s",
		fmt.Sprintf("fill: %d keys of %s", end-first, formatSize(size)), s.name, result.Throughput(), result.Reasons())
	if ctx.Err() != nil {
		return fmt.Errorf("fill %s: %w %s", s.name, context.Cause(ctx), result.Example)
	}
	return s.awaitQuietDisk(ctx)
}

// ownCPU returns the CPU time of this process. The load takes nearly all of it.
func ownCPU() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0 // getrusage(2) does not fail for the calling process
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// errInterrupted is the cause of the context if a signal ended the run.
var errInterrupted = errors.New("interrupted")

// sleepFor waits for d. If ctx is done first, it returns the cause.
func sleepFor(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
