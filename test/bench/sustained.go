//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	// The keys are created in sustainedSteps equal steps. The second half gives the sustained rate.
	sustainedSteps    = 10
	sustainedPipeline = 4
	// pacedShare is the part of the sustained rate at which latency is measured.
	pacedShare = 0.7
	// shortRuns is the number of short runs, because a single stall determines the p99 of one.
	shortRuns      = 5
	keyDirectories = 256
)

const sustainedText = `
64 connections to one node create keys in pipelines of 4. A paced run sends 70% of the sustained rate on a fixed
schedule. Backlog is the number of keys whose files the node has yet to write.`

const filesText = `
Three threads each create one file per key, and the file system is synced after each step.`

// measureSustained creates keys for longer than the journal can buffer them.
func (b *bench) measureSustained(ctx context.Context, binary string) (*table, error) {
	t := &table{header: []string{"run", "keys/s", "p99", "max", "backlog"}}
	step := b.many / sustainedSteps
	var rate float64
	err := b.withCluster(ctx, "long", binary, func(s *system) error {
		var halfway time.Time
		for i := range sustainedSteps {
			if i == sustainedSteps/2 {
				halfway = time.Now()
			}
			if err := b.addCreationRow(ctx, t, stepName(i, step), s, step, 0); err != nil {
				return err
			}
		}
		rate = pacedShare * float64(sustainedSteps/2*step) / time.Since(halfway).Seconds()
		if err := b.addCreationRow(ctx, t, "paced, directly afterwards", s, step, rate); err != nil {
			return err
		}
		return b.addCreationRow(ctx, t, "paced, continued", s, step, rate)
	})
	if err != nil {
		return t, err
	}
	unix.Sync()
	return t, b.withCluster(ctx, "short", binary, func(s *system) error {
		keys := int(rate * b.duration.Seconds())
		for i := range shortRuns {
			name := fmt.Sprintf("paced, short run %d on a second cluster", i+1)
			if err := b.addCreationRow(ctx, t, name, s, keys, rate); err != nil {
				return err
			}
		}
		return nil
	})
}

// withCluster calls use with a new cluster of snakes.
func (b *bench) withCluster(ctx context.Context, name, binary string, use func(*system) error) error {
	s, err := newSnakes(name, binary, b.dir, nil)
	if err != nil {
		return err
	}
	defer s.close()
	if err := s.start(ctx); err != nil {
		return err
	}
	return use(s)
}

// addCreationRow calls createKeys and adds the result to t.
func (b *bench) addCreationRow(ctx context.Context, t *table, name string, s *system, keys int, rate float64) error {
	began := time.Now()
	calls, err := createKeys(ctx, s, keys, rate)
	if err != nil {
		return err
	}
	elapsed := time.Since(began)
	metrics, metricsErr := getBody(ctx, s.servers[0]+"/-/metrics")
	backlog, backlogErr := parseMetric(metrics, "snakes_unfiled_records")
	slices.Sort(calls)
	row := []string{
		name,
		formatCount(float64(keys) / elapsed.Seconds()),
		formatDuration(calls.quantile(0.99)),
		formatDuration(slices.Max(calls)),
		formatCount(backlog),
	}
	t.addRow(row...)
	b.logProgress("%s", strings.Join(row, " | "))
	return errors.Join(metricsErr, backlogErr)
}

// createKeys writes new keys and returns the latency of each pipeline. With a rate of 0, it writes as
// fast as possible. Otherwise latency counts from the time at which a pipeline was due.
func createKeys(ctx context.Context, s *system, keys int, rate float64) (latencies, error) {
	calls := make(latencies, max(1, keys/sustainedPipeline))
	set := pipelineSets(appData{prefix: "key:", count: 1 << 30, size: baseSize}, sustainedPipeline)
	var taken atomic.Int64
	began := time.Now()
	clients, ctx := errgroup.WithContext(ctx)
	for id := range baseConnections {
		clients.Go(func() error {
			c, err := dialApp(ctx, s, id)
			if err != nil {
				return err
			}
			defer c.conn.Close()
			for ctx.Err() == nil {
				i := int(taken.Add(1)) - 1
				if i >= len(calls) {
					break
				}
				due := time.Now()
				if rate > 0 {
					due = began.Add(time.Duration(float64(i*sustainedPipeline) / rate * float64(time.Second)))
					time.Sleep(time.Until(due)) // keeps the schedule
				}
				if err := set(c); err != nil {
					return err
				}
				calls[i] = time.Since(due)
			}
			return ctx.Err()
		})
	}
	return calls, clients.Wait()
}

// measureFiles does only the file work that the nodes need for new keys. That is the limit of the sustained rate.
func (b *bench) measureFiles(ctx context.Context) (*table, error) {
	t := &table{header: []string{"run", "keys/s"}}
	step := b.many / sustainedSteps
	for i := range sustainedSteps {
		began := time.Now()
		var writers errgroup.Group
		for node := range nodes {
			writers.Go(func() error { return createFiles(ctx, filepath.Join(b.dir, fmt.Sprint("files", node)), step) })
		}
		if err := writers.Wait(); err != nil {
			return t, err
		}
		unix.Sync()
		t.addRow(stepName(i, step), formatCount(float64(step)/time.Since(began).Seconds()))
		b.logProgress("%s", strings.Join(t.rows[i], " | "))
	}
	return t, nil
}

func stepName(i, step int) string { return "up to " + formatCount(float64((i+1)*step)) + " keys" }

// createFiles creates small files in random subdirectories of dir, as the hashes of keys select them.
func createFiles(ctx context.Context, dir string, count int) error {
	for i := range keyDirectories {
		if err := os.MkdirAll(fmt.Sprintf("%s/%02x", dir, i), 0o700); err != nil {
			return err
		}
	}
	content := make([]byte, baseSize)
	for i := 0; i < count && ctx.Err() == nil; i++ {
		path := fmt.Sprintf("%s/%02x/key%012d", dir, rand.IntN(keyDirectories), rand.IntN(1<<30))
		fd, err := unix.Open(path, unix.O_WRONLY|unix.O_CREAT|unix.O_CLOEXEC, 0o600)
		if err == nil {
			_, err = unix.Write(fd, content)
			err = errors.Join(err, unix.Close(fd))
		}
		if err != nil {
			return fmt.Errorf("create %s: %w", path, err)
		}
	}
	return ctx.Err()
}
