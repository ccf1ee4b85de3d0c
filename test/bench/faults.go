//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/protocol7/snakes/node/client/load"
)

const (
	// windowTime is how long each window of a timeline is.
	windowTime = 100 * time.Millisecond
	// detectTime is the grace period after a fault. Only later results count for the goals.
	detectTime = time.Second
	// slowness is the delay of all traffic to a slow node.
	slowness = 500 * time.Millisecond
	// frozenTime is how long all nodes are frozen, as on a laptop that is suspended.
	frozenTime = 6 * time.Second
	// resumeTime is the grace period after the nodes resume, in which requests may fail.
	resumeTime = 1500 * time.Millisecond
)

// timedWindow is the result of one window, with its end as an offset into the timeline.
type timedWindow struct {
	at time.Duration
	load.Result
}

// faultRun is the results of a load before and during a fault.
type faultRun struct {
	op       load.Op
	fault    string
	healthy  load.Result // before the fault
	after    load.Result // once detectTime or resumeTime is over
	failures load.Result // from the fault on, or after all nodes were resumed
	began    time.Duration
	timeline []timedWindow
}

// fault is a failure of the last of three nodes.
type fault struct {
	name         string
	inject, undo func() error
}

// listFaults returns the faults that are measured. The last node of s gets its messages from r.
func listFaults(s *system, r *relay) []fault {
	const last = nodes - 1
	return []fault{
		{
			"killed",
			func() error { s.killServer(last); return nil },
			func() error { return s.restartServer(last) },
		},
		{
			"frozen",
			func() error { return s.processes[last].signal(syscall.SIGSTOP) },
			func() error { return s.processes[last].signal(syscall.SIGCONT) },
		},
		{
			"500 ms slow",
			func() error { r.delay.Store(int64(slowness)); return nil },
			func() error { r.delay.Store(0); return nil },
		},
	}
}

// measureFaults measures faults of one of three nodes, as clients of the other two see them. Then
// it freezes all three, and measures what clients of all of them see.
func (b *bench) measureFaults(ctx context.Context, binary string, ops []load.Op) ([]faultRun, *faultRun, error) {
	dir := filepath.Join(b.dir, "faults")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, nil, err
	}
	ports, err := freePorts(nodes + 1) // newSnakes takes the first three of them
	if err != nil {
		return nil, nil, err
	}
	advertised := loopback(ports[nodes])
	s, err := newSnakes("snakes", binary, dir, map[int][]string{nodes - 1: {"--advertise", advertised}})
	if err != nil {
		return nil, nil, err
	}
	relay, err := newRelay(advertised, strings.TrimPrefix(s.servers[nodes-1], "http://"))
	if err != nil {
		return nil, nil, fmt.Errorf("relay: %w", err)
	}
	defer relay.close()
	defer s.close()
	if err := s.start(ctx); err != nil {
		return nil, nil, err
	}
	if err := b.storeKeys(ctx, s, faultPrefix, 0, b.faultKeys(), baseSize); err != nil {
		return nil, nil, err
	}
	var runs []faultRun
	for _, op := range ops {
		for _, f := range listFaults(s, relay) {
			run, err := b.measureFault(ctx, s, op, f)
			if err != nil {
				return nil, nil, fmt.Errorf("one of three %s: %w", f.name, err)
			}
			b.logProgress("%-44s %-7s %9.0f/s before, %.0f/s from one second after; p99 %v, %v; %s",
				op.String()+" quorum, one "+f.name, s.name, run.healthy.Throughput(), run.after.Throughput(),
				run.healthy.Quantile(0.99), run.after.Quantile(0.99), run.failures.Reasons())
			runs = append(runs, run)
		}
	}
	allFrozen, err := b.measureAllFrozen(ctx, s)
	return runs, allFrozen, err
}

const faultPrefix = "faultx"

// faultKeys returns the number of keys that the loads share. It is large enough that concurrent
// requests rarely use the same key.
func (b *bench) faultKeys() uint64 { return uint64(min(b.keys, 10_000)) }

// recorder runs a load and records its windows. Only one goroutine may use it.
type recorder struct {
	*load.Load
	begun    time.Time
	timeline []timedWindow
}

// startRecorder starts a load with the servers, format, operation and timeout of cfg. It begins to
// record after b.warmup.
func (b *bench) startRecorder(ctx context.Context, cfg load.Config) (*recorder, error) {
	cfg.Prefix = faultPrefix
	cfg.Keys = load.Uniform(b.faultKeys())
	cfg.Value = load.Value(baseSize)
	cfg.Connections = baseConnections
	l, err := load.Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if err := sleepFor(ctx, b.warmup); err != nil {
		l.Stop()
		return nil, err
	}
	l.Cut()
	return &recorder{Load: l, begun: time.Now()}, nil
}

// recordFor records the load for d and returns its results of that time.
func (r *recorder) recordFor(ctx context.Context, d time.Duration) (load.Result, error) {
	var sum load.Result
	for end := time.Now().Add(d); time.Now().Before(end); {
		if err := sleepFor(ctx, min(windowTime, time.Until(end))); err != nil {
			return sum, err
		}
		window := r.Cut()
		r.timeline = append(r.timeline, timedWindow{time.Since(r.begun), window})
		sum.Add(window)
	}
	return sum, nil
}

// measureFault runs a load on all nodes but the last, and injects f. Then it undoes f and waits
// until the nodes are ready and have the same keys.
func (b *bench) measureFault(ctx context.Context, s *system, op load.Op, f fault) (run faultRun, err error) {
	cfg := load.Config{Servers: s.servers[:nodes-1], Format: load.Snakes("quorum", "quorum"), Op: op}
	r, err := b.startRecorder(ctx, cfg)
	if err != nil {
		return run, err
	}
	defer r.Stop()
	run.op = op
	run.fault = f.name
	run.healthy, err = r.recordFor(ctx, b.duration)
	if err != nil {
		return run, err
	}
	run.began = time.Since(r.begun)
	if err := f.inject(); err != nil {
		return run, err
	}
	run.failures, err = r.recordFor(ctx, detectTime)
	if err != nil {
		return run, err
	}
	run.after, err = r.recordFor(ctx, b.duration)
	if err != nil {
		return run, err
	}
	run.failures.Add(run.after)
	run.timeline = r.timeline
	r.Stop()
	if err := f.undo(); err != nil {
		return run, err
	}
	if err := s.awaitReady(ctx); err != nil {
		return run, err
	}
	return run, awaitSameDigests(ctx, s, startLimit)
}

// measureAllFrozen freezes all nodes for frozenTime and resumes them, under a mixed load at the
// default levels.
func (b *bench) measureAllFrozen(ctx context.Context, s *system) (*faultRun, error) {
	r, err := b.startRecorder(ctx, load.Config{Servers: s.servers, Op: load.Mix, Timeout: 5 * frozenTime})
	if err != nil {
		return nil, err
	}
	defer r.Stop()
	run := &faultRun{op: load.Mix, fault: "all frozen"}
	run.healthy, err = r.recordFor(ctx, b.duration)
	if err != nil {
		return nil, err
	}
	run.began = time.Since(r.begun)
	if err := signalAll(s, syscall.SIGSTOP); err != nil {
		return nil, err
	}
	if _, err = r.recordFor(ctx, frozenTime); err != nil {
		return nil, err
	}
	if err := signalAll(s, syscall.SIGCONT); err != nil {
		return nil, err
	}
	run.failures, err = r.recordFor(ctx, resumeTime)
	if err != nil {
		return nil, err
	}
	run.after, err = r.recordFor(ctx, max(b.duration, 3*time.Second))
	if err != nil {
		return nil, err
	}
	run.timeline = r.timeline
	b.logProgress("%-44s %-7s failed until 1.5 s after: %d, later: %d", "MIX, all three frozen for 6 s", s.name,
		run.failures.Failures(), run.after.Failures())
	run.failures.Add(run.after)
	return run, nil
}

func signalAll(s *system, signal syscall.Signal) error {
	for _, p := range s.processes {
		if err := p.signal(signal); err != nil {
			return err
		}
	}
	return nil
}
