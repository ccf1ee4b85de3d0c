//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

const copiesText = `
The share of the writes that a healthy cluster has synced on all three disks before its reply.
48 HTTP clients write through all nodes, first without pauses, and then at about half of that rate.`

const copyWriters = 48

// writeCounts is the result of runWriters.
type writeCounts struct{ all, onThreeDisks, errors atomic.Int64 }

func (c *writeCounts) formatShare() string {
	return fmt.Sprintf("%.2f%%", 100*float64(c.onThreeDisks.Load())/float64(c.all.Load()))
}

// measureCopies runs the part "copies" without a delay, and with each of the links.
func (b *bench) measureCopies(ctx context.Context, binary string, rivals []rival) (*table, error) {
	t := &table{header: []string{"link", "system", "capacity", "three disks", "writes/s", "three disks", "errors"}}
	for _, milliseconds := range append([]int{0}, b.links...) {
		for _, c := range contestantsOf(binary, rivals) {
			if c.program.name == "etcd" {
				continue
			}
			link := time.Duration(milliseconds) * time.Millisecond
			err := b.onFreshHosts(ctx, c.program, link, func(s distantSystem) error {
				full, err := runWriters(ctx, s, c.client.usesDatabase, b.duration, 0)
				if err != nil {
					return err
				}
				duration := time.Duration(b.rounds) * b.duration
				interval := 2 * copyWriters * b.duration / time.Duration(max(1, full.all.Load()))
				half, err := runWriters(ctx, s, c.client.usesDatabase, duration, interval)
				t.addRow(fmt.Sprint(milliseconds, " ms"), c.String(),
					formatCount(float64(full.all.Load())/b.duration.Seconds()), full.formatShare(),
					formatCount(float64(half.all.Load())/duration.Seconds()), half.formatShare(),
					fmt.Sprint(full.errors.Load()+half.errors.Load()))
				return err
			})
			if err != nil {
				return t, fmt.Errorf("%s with links of %d ms: %w", c, milliseconds, err)
			}
		}
	}
	return t, nil
}

// runWriters writes for the given duration. interval is the mean time from one request of a client to its next.
func runWriters(
	ctx context.Context, s distantSystem, usesDatabase bool, duration, interval time.Duration,
) (*writeCounts, error) {
	round, cancel := context.WithTimeout(ctx, duration)
	defer cancel()
	counts := new(writeCounts)
	keys := &sessions{count: 5000}
	errs := make([]error, copyWriters)
	var writers sync.WaitGroup
	for i := range copyWriters {
		writers.Go(func() {
			c, err := s.connect(ctx, i, latencyWorkload{usesDatabase: usesDatabase, usesHTTP: true})
			if err != nil {
				errs[i] = err
				return
			}
			defer c.Close()
			for due := time.Now(); sleepFor(round, time.Until(due)) == nil; due = due.Add(rand.N(2*interval + 1)) {
				counts.all.Add(1)
				if c.do(storeRequest{isWrite: true, key: keys.next(), value: sessionValue}) != nil {
					counts.errors.Add(1)
				} else if c.requestConn.(*httpConn).acks == "3/3" {
					counts.onThreeDisks.Add(1)
				}
			}
		})
	}
	writers.Wait()
	return counts, cmp.Or(ctx.Err(), cmp.Or(errs...))
}
