//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

const expiryText = `
In a database, 16 clients create keys of 200 bytes that live for a second, in pipelines of 32. "Overdue" is the
highest number of expired keys that were not deleted yet. Before that, 300 overwrites per second run beside a mass
expiry.`

// measureExpiry checks that expiry keeps up with writes, and that a mass expiry does not delay them.
func (b *bench) measureExpiry(ctx context.Context, binary string, rivals []rival) (*table, error) {
	dir := filepath.Join(b.dir, "expiry")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	rivals = slices.DeleteFunc(slices.Clone(rivals), func(r rival) bool { return r.name != "other" })
	running, stop, err := b.startRedisSystems(ctx, binary, dir, rivals)
	defer stop()
	t := &table{header: []string{"system", "keys/s", "overdue", "CPU µs", "mass expiry took", "p99 of the writers"}}
	for i := 0; i < len(running) && err == nil; i++ {
		err = b.runExpiry(ctx, binary, running[i], t)
	}
	return t, err
}

// runExpiry adds a row to t.
func (b *bench) runExpiry(ctx context.Context, binary string, s *system, t *table) error {
	if err := s.createDatabase(ctx, binary, benchDatabase); err != nil {
		return err
	}
	took, writes, err := b.runMassExpiry(ctx, s)
	if err != nil {
		return fmt.Errorf("mass expiry on %s: %w", s.name, err)
	}
	const depth = 32
	value := strings.Repeat("v", 200)
	w := appWorkload{name: "keys that live for a second", usesDatabase: true, connections: 16, operations: depth}
	w.run = func(c *appClient) error {
		for range depth {
			c.add("SET", "short:"+strconv.Itoa(rand.Int()), value, "EX", "1")
		}
		return check(c.write())
	}
	overdue := 0.0
	w.beside = func(ctx context.Context) error {
		for sleepFor(ctx, time.Second) == nil {
			metrics, err := getBody(context.WithoutCancel(ctx), s.servers[0]+"/-/metrics")
			keys, parseErr := parseMetric(metrics, "snakes_expiry_backlog_keys")
			if err := cmp.Or(err, parseErr); err != nil {
				return err
			}
			overdue = max(overdue, keys)
		}
		return nil
	}
	var sample appSample
	if err := b.runAppRound(ctx, s, w, &sample); err != nil {
		return err
	}
	t.addRow(s.name, formatCount(sample.throughput()), formatCount(overdue), sample.formatCPU(),
		formatDuration(took), formatDuration(writes.quantile(0.99)))
	return nil
}

// runMassExpiry lets -keys keys expire together, and returns the sorted latencies of writes until they are gone.
func (b *bench) runMassExpiry(ctx context.Context, s *system) (took time.Duration, writes latencies, _ error) {
	c, err := dialWorkload(ctx, s, appWorkload{usesDatabase: true, usesAllNodes: true}, 1)
	if err != nil {
		return 0, nil, err
	}
	defer c.conn.Close()
	began := time.Now()
	if err := inPipelines(c, b.keys, func(i string) { c.add("SET", "mass:"+i, "x") }); err != nil {
		return 0, nil, err
	}
	at := time.Now().Add(2*time.Since(began) + time.Second) // after the next pass has finished
	deadline := strconv.FormatInt(at.UnixMilli(), 10)
	if err := inPipelines(c, b.keys, func(i string) { c.add("PEXPIREAT", "mass:"+i, deadline) }); err != nil {
		return 0, nil, err
	}
	if err := sleepFor(ctx, time.Until(at)); err != nil {
		return 0, nil, err
	}
	written := appData{prefix: "written:", count: 10}
	writing, stopWriting := context.WithCancel(ctx)
	var writeErr error
	done := make(chan struct{})
	go func() {
		defer close(done)
		writes, writeErr = overwriteAtRate(writing, s, written)
	}()
	for keys := written.count + 1; err == nil && keys > written.count; {
		var r replies
		if err = sleepFor(ctx, 200*time.Millisecond); err == nil {
			r, err = c.add("DBSIZE").roundTrip()
		}
		keys, _ = strconv.Atoi(r.first) // it is empty only after an error
	}
	took = time.Since(at)
	stopWriting()
	<-done
	slices.Sort(writes)
	return took, writes, errors.Join(err, writeErr)
}
