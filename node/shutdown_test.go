package node

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/cluster/shutdown"
)

func TestShutdownRespectsTheDrainTimeout(t *testing.T) {
	for _, row := range []struct {
		timeout       time.Duration
		requests, end time.Duration
	}{
		{10 * time.Second, 8 * time.Second, 10 * time.Second},
		{time.Second, 500 * time.Millisecond, time.Second},
		{600 * time.Millisecond, 300 * time.Millisecond, 600 * time.Millisecond},
		{1, 1, 1 + minReserve},
	} {
		now := time.Now()
		steps := new(Node).shutdownSteps(now, row.timeout, nil)
		if got := steps[0].Deadline.Sub(now); got != row.requests {
			t.Errorf("%v: requests get %v, want %v", row.timeout, got, row.requests)
		}
		if got := steps[len(steps)-1].Deadline.Sub(now); got != row.end {
			t.Errorf("%v: ends after %v, want %v", row.timeout, got, row.end)
		}
		for i := range steps[1:] {
			if steps[i+1].Deadline.Before(steps[i].Deadline) {
				t.Errorf("%v: %s ends before %s", row.timeout, steps[i+1].Awaited, steps[i].Awaited)
			}
		}
	}
}

func TestShutdownAbandonsAHangingStep(t *testing.T) {
	for hanging := range len(new(Node).shutdownSteps(time.Now(), time.Second, nil)) {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			n := &Node{cfg: Config{DrainTimeout: 10 * time.Second}, logger: hclog.New(&hclog.LoggerOptions{Output: &log})}
			start := time.Now()
			steps := n.shutdownSteps(start, n.cfg.DrainTimeout, nil)
			release := make(chan struct{})
			defer close(release)
			var taken atomic.Int32
			broken := errors.New("broken")
			for i := range steps {
				steps[i].Run = func(context.Context) error {
					taken.Add(1)
					if i == hanging {
						<-release
					}
					return broken
				}
			}
			err := n.stepRunner().Run(t.Context(), steps)
			if int(taken.Load()) != len(steps) || !errors.Is(err, broken) {
				t.Errorf("%s hangs: got %d steps and error %v, want all %d and their errors", steps[hanging].Awaited, taken.Load(), err, len(steps))
			}
			if got, want := time.Since(start), steps[hanging].Deadline.Sub(start); got != want {
				t.Errorf("%s hangs: ended after %v, want %v", steps[hanging].Awaited, got, want)
			}
			if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, steps[hanging].Awaited) {
				t.Errorf("%s hangs: got log %q, want one line that names it", steps[hanging].Awaited, got)
			}
		})
	}
}

// Archiving is aborted only if the disk hangs or the process is asked to stop.
func TestArchivingIgnoresTheDrainTimeout(t *testing.T) {
	const timeout, needed = 10 * time.Second, 10 * time.Minute
	for _, row := range []struct {
		name      string
		hangs     time.Duration // when the disk starts to hang; 0 means never
		told      time.Duration // when the process is asked to stop; 0 means never
		ends      time.Duration // the latest time at which it may finish
		done, err bool
	}{
		{name: "many files", ends: needed, done: true},
		{name: "a disk that hangs", hangs: 5 * time.Minute, ends: 5*time.Minute + 2*shutdown.StallTimeout, err: true},
		{name: "told to end", told: 5 * time.Minute, ends: 5*time.Minute + timeout},
		{name: "told to end at the start", told: 1, ends: timeout},
		{name: "told to end when nearly done", told: needed - timeout/2, ends: needed, done: true},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				process, end := context.WithCancel(t.Context())
				defer end()
				if row.told > 0 {
					time.AfterFunc(row.told, end)
				}
				n := &Node{cfg: Config{DrainTimeout: timeout}, logger: hclog.NewNullLogger(), store: new(disk.Store), restart: restart{archive: new(disk.ArchiveOptions)}}
				began := time.Now()
				steps := n.shutdownSteps(began, timeout, nil)
				last := steps[len(steps)-1]
				if last.Progress == nil {
					t.Fatal("nobody looks how far it is")
				}
				last.Progress = func() int64 {
					if since := time.Since(began); row.hangs == 0 || since < row.hangs {
						return int64(since)
					}
					return int64(row.hangs)
				}
				done, release := false, make(chan struct{})
				defer close(release)
				last.Run = func(context.Context) error {
					if row.hangs > 0 {
						<-release
						return nil
					}
					select {
					case <-time.After(needed):
						done = true
					case <-release:
					}
					return nil
				}
				err := n.stepRunner().Run(process, []shutdown.Step{last})
				if took := time.Since(began); took > row.ends || done != row.done || (err != nil) != row.err {
					t.Errorf("ended after %v, done %v, %v; want that within %v, done %v, an error %v", took, done, err, row.ends, row.done, row.err)
				}
			})
		})
	}
}

func TestShutdownDoesNotWaitForAStalledRequest(t *testing.T) {
	for _, timeout := range []time.Duration{1, 800 * time.Millisecond} {
		n := run(t, Config{DrainTimeout: timeout})
		conn, err := net.Dial("tcp", n.Address())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() }) // the node closes it first
		if _, err := io.WriteString(conn, "PUT /foo HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Read(make([]byte, 1)); err != nil { // from now on the node waits for the body
			t.Fatal(err)
		}
		start := time.Now()
		n.Stop(t)()
		if took, most := time.Since(start), max(timeout, minReserve)+DefaultDrainTimeout/2; took > most { // a busy machine may pause
			t.Errorf("drain timeout %v: ended after %v, want at most %v", timeout, took, most)
		}
	}
}
