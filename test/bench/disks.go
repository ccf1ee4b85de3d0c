//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	diskValueSize = 1 << 10
	// probeRate is the rate of the client that uses one cached key, and overwriteRate that of the overwrites.
	probeRate     = 20
	overwriteRate = 200
	// overwriteRounds times the default -duration is long enough for a checkpoint.
	overwriteRounds = 100
	// readRounds is long enough to cache the inodes, and flushRounds to cover the removal of the files.
	readRounds  = 10
	flushRounds = 40
	// volumeBytesPerKey and minVolumeBytes give the size of a volume.
	volumeBytesPerKey = 16 << 10
	minVolumeBytes    = 2 << 30
	// coldStartLimit is how long a server may take to load its data.
	coldStartLimit = 10 * time.Minute
)

const disksText = `
One server with a database, on ext4 with 500 IOPS and 60 MB/s. Values have 1 KB. The server is restarted with an
empty page cache, so snakes reads each value on first use, whereas Valkey loads all values before it serves requests.`

// measureDisks measures each system on a slow volume of its own.
func (b *bench) measureDisks(ctx context.Context, binary string, rivals []rival) (*table, error) {
	t := &table{header: []string{
		"system", "restart", "memory", "random GET/s", "cached GET meanwhile, p50",
		"200 overwrites/s, p50", "p99", "INCR after FLUSHDB, p50", "maximum", "failed requests", "backup", "new node",
	}}
	for _, r := range append([]rival{{name: "snakes", program: binary}}, rivals...) {
		if r.program == "" || r.name == "etcd" {
			continue
		}
		row, err := b.measureOnVolume(ctx, r)
		if err != nil {
			return t, fmt.Errorf("%s: %w", r.name, err)
		}
		t.addRow(row...)
		b.logProgress("%s", strings.Join(row, " | "))
	}
	return t, nil
}

func (b *bench) measureOnVolume(ctx context.Context, r rival) (row []string, err error) {
	v, err := b.createVolume()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	s, err := newSingleServer(r, v.Dir)
	if err != nil {
		return nil, err
	}
	defer s.close()
	data := appData{"key:", b.keys, diskValueSize}
	if err := fillAndStop(ctx, s, data); err != nil {
		return nil, err
	}
	copies, err := b.measureColdCopies(ctx, r, s, v)
	if err != nil {
		return nil, err
	}
	restart, err := restartCold(ctx, s, v)
	if err != nil {
		return nil, err
	}
	memory, err := s.largestMemory()
	if err != nil {
		return nil, err
	}
	row, err = b.runColdWorkloads(ctx, s, data)
	return slices.Concat([]string{r.name, formatDuration(restart), fmt.Sprintf("%d MB", memory/1e6)}, row, copies), err
}

// newSingleServer returns a system with only the first server of r.
func newSingleServer(r rival, dir string) (s *system, err error) {
	if r.name == "valkey" {
		s, err = r.newSystem(dir)
	} else {
		s, err = newSnakes(r.name, r.program, dir, map[int][]string{0: {"--atomic-db", "0"}})
	}
	if err != nil {
		return nil, err
	}
	s.servers = s.servers[:1]
	s.onePrimary = false
	s.ready = func(ctx context.Context, _ []string) error { return sendOnce(ctx, s, "INCR", "hot") }
	return s, nil
}

func sendOnce(ctx context.Context, s *system, args ...string) error {
	c, err := dialApp(ctx, s, 0)
	if err != nil {
		return err
	}
	defer c.conn.Close()
	return check(c.add(args...).roundTrip())
}

// fillAndStop starts s, stores all keys of data, and stops s once it has written its files.
func fillAndStop(ctx context.Context, s *system, data appData) error {
	const pipeline = 500
	if err := s.start(ctx); err != nil {
		return err
	}
	c, err := dialApp(ctx, s, 0)
	if err != nil {
		return err
	}
	defer c.conn.Close()
	value := strings.Repeat("v", data.size)
	for i := 0; i < data.count && ctx.Err() == nil; i++ {
		c.add("SET", data.prefix+strconv.Itoa(i), value)
		if c.pending == pipeline || i == data.count-1 {
			if err := check(c.write()); err != nil {
				return err
			}
		}
	}
	if s.name != "valkey" {
		err = waitFor(ctx, coldStartLimit, "the files", func() error { return checkNoBacklog(ctx, s) })
	}
	return errors.Join(err, s.processes[0].stop())
}

func checkNoBacklog(ctx context.Context, s *system) error {
	metrics, metricsErr := getBody(ctx, s.servers[0]+"/-/metrics")
	backlog, err := parseMetric(metrics, "snakes_unfiled_records")
	if backlog > 0 {
		return fmt.Errorf("%.0f records have no file", backlog)
	}
	return errors.Join(metricsErr, err)
}

// runColdWorkloads returns the cells of the table that follow the memory.
func (b *bench) runColdWorkloads(ctx context.Context, s *system, data appData) ([]string, error) {
	probe := func(command string, rounds time.Duration) *timedLoad {
		run := func(c *appClient) error { return check(c.add(command, "hot").roundTrip()) }
		return &timedLoad{rate: probeRate, duration: rounds * b.duration, run: run}
	}
	gets := &timedLoad{duration: readRounds * b.duration, run: pipelineGets(data, 1)}
	cached := probe("GET", readRounds)
	sets := &timedLoad{rate: overwriteRate, duration: overwriteRounds * b.duration, run: pipelineSets(data, 1)}
	increments := probe("INCR", flushRounds)
	if err := errors.Join(runLoads(ctx, s, gets, cached), runLoads(ctx, s, sets)); err != nil {
		return nil, err
	}
	if err := errors.Join(sendOnce(ctx, s, "FLUSHDB"), runLoads(ctx, s, increments)); err != nil {
		return nil, err
	}
	failed := 0
	loads := map[string]*timedLoad{"random GET": gets, "cached GET": cached, "SET": sets, "INCR": increments}
	for name, l := range loads {
		if len(l.errs) > 0 {
			b.logProgress("%s: %s failed %d times, first %v", s.name, name, len(l.errs), l.errs[0])
		}
		failed += len(l.errs)
	}
	return []string{
		formatCount(float64(len(gets.calls)) / gets.duration.Seconds()), formatDuration(cached.calls.quantile(0.5)),
		formatDuration(sets.calls.quantile(0.5)), formatDuration(sets.calls.quantile(0.99)),
		formatDuration(increments.calls.quantile(0.5)), formatDuration(increments.calls.quantile(1)),
		strconv.Itoa(failed),
	}, nil
}

// timedLoad sends requests on a fixed schedule, from which their latency counts, or at full speed if rate is 0.
type timedLoad struct {
	rate     int
	duration time.Duration
	run      func(*appClient) error

	started atomic.Int64
	mu      sync.Mutex // guards the results
	calls   latencies
	errs    []error
}

// runLoads runs loads concurrently, each with baseConnections, and sorts their latencies.
func runLoads(ctx context.Context, s *system, loads ...*timedLoad) error {
	began := time.Now()
	var clients errgroup.Group
	for _, l := range loads {
		for range baseConnections {
			clients.Go(func() error { return l.runClient(ctx, s, began) })
		}
	}
	err := clients.Wait()
	for _, l := range loads {
		slices.Sort(l.calls)
	}
	return err
}

// runClient sends the next request until the time is over. It reconnects after a failed request.
func (l *timedLoad) runClient(ctx context.Context, s *system, began time.Time) error {
	c, err := dialApp(ctx, s, 0)
	for err == nil {
		due := time.Now()
		if l.rate > 0 {
			due = began.Add(time.Duration(l.started.Add(1)) * time.Second / time.Duration(l.rate))
		}
		if due.Sub(began) > l.duration || ctx.Err() != nil {
			return errors.Join(ctx.Err(), c.conn.Close())
		}
		time.Sleep(time.Until(due)) // keeps the schedule
		failure := l.run(c)
		l.mu.Lock()
		l.calls = append(l.calls, time.Since(due))
		if failure != nil {
			l.errs = append(l.errs, fmt.Errorf("after %v: %w", due.Sub(began).Round(time.Millisecond), failure))
		}
		l.mu.Unlock()
		if failure != nil {
			c.conn.Close()
			c, err = dialApp(ctx, s, 0)
		}
	}
	return err
}
