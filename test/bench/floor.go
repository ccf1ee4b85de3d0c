//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// floor is the latency of one durable write on an idle disk, a lower bound for every system.
type floor struct {
	appended, overwritten latencies // of writes of 4 KiB, each with fdatasync
}

// latencies are sorted, the shortest first.
type latencies []time.Duration

// quantile returns the latency that the fraction q, 0 to 1, does not exceed, or 0 if there are no
// latencies.
func (l latencies) quantile(q float64) time.Duration {
	if len(l) == 0 {
		return 0
	}
	return l[min(int(q*float64(len(l))), len(l)-1)]
}

// mean returns the mean latency, or 0 if there are no latencies.
func (l latencies) mean() time.Duration {
	var sum time.Duration
	for _, d := range l {
		sum += d
	}
	return sum / time.Duration(max(len(l), 1))
}

// measureCalls calls f with 0, 1, 2 and so on until limit has passed, but at least once. It returns
// the latencies of the calls.
func measureCalls(ctx context.Context, limit time.Duration, f func(i int) error) (latencies, error) {
	var all latencies
	for begun := time.Now(); len(all) == 0 || time.Since(begun) < limit; {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		at := time.Now()
		if err := f(len(all)); err != nil {
			return nil, err
		}
		all = append(all, time.Since(at))
	}
	slices.Sort(all)
	return all, nil
}

// measureFloor measures appends to a file in dir, and then overwrites of its first page, each for
// limit.
func measureFloor(ctx context.Context, dir string, limit time.Duration) (f floor, err error) {
	const page = 4096
	path := filepath.Join(dir, "floor")
	file, err := os.Create(path)
	if err != nil {
		return f, fmt.Errorf("floor: %w", err)
	}
	defer func() { err = errors.Join(err, file.Close(), os.Remove(path)) }()
	data := make([]byte, page)
	write := func(at int64) error {
		if _, err := file.WriteAt(data, at); err != nil {
			return err
		}
		return unix.Fdatasync(int(file.Fd()))
	}
	f.appended, err = measureCalls(ctx, limit, func(i int) error { return write(int64(i) * page) })
	if err != nil {
		return f, fmt.Errorf("floor: %w", err)
	}
	f.overwritten, err = measureCalls(ctx, limit, func(i int) error { return write(0) })
	if err != nil {
		return f, fmt.Errorf("floor: %w", err)
	}
	return f, nil
}
