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
	"time"
)

const (
	scanTombstones = 20_000
	// scanWriters clients together overwrite scanWriteRate of the scanned keys per second.
	scanWriters   = 8
	scanWriteRate = 300
)

const scansText = `
One client repeats a whole scan of %s keys in a database. "CPU" is that of all servers for one scan. The
writers overwrite 300 of those keys per second through another node, or through the primary of Valkey.`

// scanRow is a workload of the part "scans".
type scanRow struct {
	name       string
	prepare    func(*appClient) error // may be nil
	run        func(*appClient) error
	hasWriters bool
}

func planScans(d appData) []scanRow {
	fill := func(c *appClient) error {
		return inPipelines(c, d.count, func(i string) { c.add("SET", d.prefix+i, "sixteen bytes...") })
	}
	purge := func(c *appClient) error {
		c.add("SET", "cache:live", "x")
		return inPipelines(c, scanTombstones, func(i string) {
			c.add("SET", "cache:"+i, "x").add("UNLINK", "cache:"+i)
		})
	}
	keys := func(c *appClient) error {
		r, err := c.add("KEYS", "cache:*").roundTrip()
		if err == nil && r.values != 1 {
			err = fmt.Errorf("KEYS returned %d keys, want 1", r.values)
		}
		return err
	}
	return []scanRow{
		{name: "SCAN COUNT 1000", prepare: fill, run: scanAll(d, "COUNT", "1000")},
		{name: "SCAN with the default count", run: scanAll(d)},
		{name: "SCAN COUNT 1000 beside writers", run: scanAll(d, "COUNT", "1000"), hasWriters: true},
		{name: "KEYS with one result beside 20,000 tombstones", prepare: purge, run: keys},
	}
}

// inPipelines sends the writes that add queues for the numbers below count.
func inPipelines(c *appClient, count int, add func(number string)) (err error) {
	for i := 0; i < count && err == nil; i++ {
		add(strconv.Itoa(i))
		if c.pending >= 500 || i == count-1 {
			_, err = c.write()
		}
	}
	return err
}

// measureScans runs SCAN and KEYS on snakes, Valkey and the other build, in turns.
func (b *bench) measureScans(ctx context.Context, binary string, rivals []rival) (*table, error) {
	dir := filepath.Join(b.dir, "scans")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	running, stop, err := b.startRedisSystems(ctx, binary, dir, rivals)
	defer stop()
	for _, s := range running {
		err = cmp.Or(err, s.createDatabase(ctx, binary, benchDatabase))
	}
	t := &table{header: []string{"workload", "system", "CPU", "p50", "p99 of the writers"}}
	data := appData{prefix: "big:", count: b.scannedKeys}
	for _, row := range planScans(data) {
		for i := 0; i < len(running) && err == nil; i++ {
			err = b.runScanRow(ctx, running[i], row, data, t)
		}
	}
	return t, err
}

// runScanRow adds a row to t.
func (b *bench) runScanRow(ctx context.Context, s *system, row scanRow, d appData, t *table) error {
	w := appWorkload{name: row.name, usesDatabase: true, connections: 1, run: row.run}
	if row.prepare != nil {
		c, err := dialWorkload(ctx, s, w, 0)
		if err != nil {
			return err
		}
		if err := errors.Join(row.prepare(c), c.conn.Close(), s.awaitQuietDisk(ctx)); err != nil {
			return fmt.Errorf("fill %s: %w", s.name, err)
		}
	}
	var writes latencies
	if row.hasWriters {
		w.beside = func(ctx context.Context) error {
			calls, err := overwriteAtRate(ctx, s, d)
			writes = append(writes, calls...)
			return err
		}
	}
	var sample appSample
	for range b.rounds {
		if err := b.runAppRound(ctx, s, w, &sample); err != nil {
			return fmt.Errorf("%s: %w", row.name, err)
		}
	}
	p99 := ""
	if slices.Sort(writes); len(writes) > 0 {
		p99 = formatDuration(writes.quantile(0.99))
	}
	cpu := sample.cpu / time.Duration(sample.operations)
	t.addRow(row.name, s.name, formatDuration(cpu), formatDuration(sample.latencies.quantile(0.5)), p99)
	return nil
}

// overwriteAtRate writes through the second node until ctx is done, and returns the latencies.
func overwriteAtRate(ctx context.Context, s *system, d appData) (latencies, error) {
	calls := make([]latencies, scanWriters)
	err := inParallel(scanWriters, func(i int) error {
		c, err := dialWorkload(context.WithoutCancel(ctx), s, appWorkload{usesDatabase: true, usesAllNodes: true}, 1)
		if err != nil {
			return err
		}
		defer c.conn.Close()
		for err == nil && sleepFor(ctx, rand.N(2*scanWriters*time.Second/scanWriteRate)) == nil {
			began := time.Now()
			_, err = c.add("SET", d.randomKey(), "changed").write()
			calls[i] = append(calls[i], time.Since(began))
		}
		return err
	})
	return slices.Concat(calls...), err
}
