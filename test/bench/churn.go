//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// churnRate is the number of short-lived keys per second in each of two databases.
	churnRate = 600
	churnStep = 100 * time.Millisecond
	// churnGoal is the share of its fresh rate that a workload should keep.
	churnGoal = 0.9
)

const churnText = `
The same workloads run again after a period of churn. Databases 0 and 9 have then each received 600
short-lived keys per second: counters that expire, sessions and locks that are deleted, and reads of missing keys.`

func inParallel(count int, run func(i int) error) error {
	var running errgroup.Group
	for i := range count {
		running.Go(func() error { return run(i) })
	}
	return running.Wait()
}

// churn creates short-lived keys on all systems concurrently.
func (b *bench) churn(ctx context.Context, binary string, running []*system) error {
	b.logProgress("churn for %v", b.churnTime)
	end := time.Now().Add(b.churnTime)
	return inParallel(len(running), func(i int) error {
		s := running[i]
		if err := s.createDatabase(ctx, binary, benchDatabase); err != nil {
			return err
		}
		err := inParallel(2, func(i int) error { return churnUntil(ctx, s, appWorkload{usesDatabase: i == 1}, end) })
		if err != nil {
			return fmt.Errorf("churn on %s: %w", s.name, err)
		}
		return s.awaitQuietDisk(ctx)
	})
}

// churnUntil creates short-lived keys in the database of w.
func churnUntil(ctx context.Context, s *system, w appWorkload, end time.Time) error {
	c, err := dialWorkload(ctx, s, w, 0)
	if err != nil {
		return err
	}
	defer c.conn.Close()
	const perStep = int(churnRate / 3 * churnStep / time.Second)
	for step, due := 0, time.Now(); err == nil && time.Now().Before(end); step++ {
		for i := step * perStep; i < (step+1)*perStep; i++ {
			id := "churn" + strconv.Itoa(i)
			c.add("INCR", "rate:"+id).add("EXPIRE", "rate:"+id, "1")
			c.add("EXISTS", "session:missing"+id).add("SET", "session:"+id, "value")
			c.add("DEL", "session:churn"+strconv.Itoa(i-perStep))
			c.add("SET", "lock:"+id, "owner", "EX", "30").add("DEL", "lock:"+id)
		}
		due = due.Add(churnStep)
		err = cmp.Or(check(c.write()), sleepFor(ctx, time.Until(due)))
	}
	return err
}

// churnTable compares the application workloads after churn with their fresh rates.
func (r *report) churnTable() *table {
	t := &table{header: []string{
		"workload", "system", "operations/s", "min–max", "× fresh", "goal", "CPU µs", "memory",
	}}
	for i, o := range r.churned {
		for _, name := range systems {
			s := o.samples[name]
			if s == nil {
				continue
			}
			goal := ""
			if name == "snakes" {
				goal = fmt.Sprintf("%.2f", churnGoal)
			}
			t.addRow(o.workload.name, name, formatCount(s.throughput()), s.formatRange(),
				fmt.Sprintf("%.2f", s.throughput()/r.apps[i].samples[name].throughput()), goal,
				s.formatCPU(), formatMegabytes(s.memory))
		}
	}
	return t
}
