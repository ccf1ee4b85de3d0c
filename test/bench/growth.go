//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/cmd/snakes/load"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/bench/proc"
)

// idle is the cost of a cluster without requests.
type idle struct {
	keys    uint64
	cpu     float64       // of a node, as a fraction of a core
	memory  uint64        // bytes of the largest node
	written uint64        // bytes written by all nodes together
	over    time.Duration // how long it was measured
}

// stage is the results of a cluster with a number of keys.
type stage struct {
	keys          uint64
	put, get, one sample        // w=3, r=3, r=1
	memory        uint64        // bytes of the largest node, after these loads
	filed         time.Duration // from the last put until all files were on the disk
}

// growth is the cost of keys.
type growth struct {
	idle            []idle
	stages          []stage
	wanted          uint64    // how many keys the last stage should have
	digest, members latencies // of requests to a node with all keys
	page            latencies // of the start page of that node's web UI
	pageBytes       int
	// started is the time from the start of three nodes without data until they were a cluster.
	started time.Duration
	// stopped and killed are the times until a restarted node was ready, after SIGTERM and after
	// SIGKILL.
	stopped, killed time.Duration
	// afterRestart is the memory of that node in bytes after the start that followed SIGTERM. The
	// node then has no values in memory.
	afterRestart uint64
}

const growthPrefix = "growx"

// fewKeys is how many keys the first stage has.
const fewKeys = 10_000

// measureGrowth measures a new cluster without keys, with fewKeys and with many keys. There are
// fewer than many if the disk has no space for them, or if they are not stored within b.fillTime.
func (b *bench) measureGrowth(ctx context.Context, binary string, many uint64) (*growth, error) {
	dir := filepath.Join(b.dir, "growth")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	g := &growth{wanted: many}
	files, err := countFreeFiles(dir)
	if err != nil {
		return nil, err
	}
	// A quarter of the space is for journals and other programs.
	if most := files / nodes / 4 * 3; many > most {
		b.logProgress("the disk has space for only %d keys", most)
		many = most
	}
	if many <= fewKeys {
		return nil, fmt.Errorf("%d keys are not more than %d: there is nothing to compare", many, fewKeys)
	}
	s, err := newSnakes("snakes", binary, dir, nil)
	if err != nil {
		return nil, err
	}
	defer s.close()
	begun := time.Now()
	if err := s.start(ctx); err != nil {
		return nil, err
	}
	g.started = time.Since(begun)
	if err := b.measureIdle(ctx, s, g, 0); err != nil {
		return nil, err
	}
	if err := b.storeKeys(ctx, s, growthPrefix, 0, fewKeys, baseSize); err != nil {
		return nil, err
	}
	if err := b.measureStage(ctx, s, g, fewKeys); err != nil {
		return nil, err
	}
	many, err = b.storeKeysWithin(ctx, s, fewKeys, many)
	if err != nil {
		return nil, err
	}
	if err := b.measureStage(ctx, s, g, many); err != nil {
		return nil, err
	}
	if err := b.measureStatus(ctx, s, g); err != nil {
		return nil, err
	}
	if err := b.measureIdle(ctx, s, g, many); err != nil {
		return nil, err
	}
	return g, b.measureRestarts(ctx, s, g)
}

// storeKeysWithin writes the keys numbered first to end-1, but stops after b.fillTime. It returns
// the number of the first key that it did not write.
func (b *bench) storeKeysWithin(ctx context.Context, s *system, first, end uint64) (uint64, error) {
	c, err := client.New(client.Config{Servers: s.servers})
	if err != nil {
		return 0, err
	}
	defer c.Close()
	value := client.Value{Data: load.Value(baseSize)}
	const part = 10_000
	for begun := time.Now(); first < end && time.Since(begun) < b.fillTime; {
		next := min(first+part, end)
		var batches errgroup.Group
		for at := first; at < next; at += client.MaxBatch {
			batches.Go(func() error {
				operations := make([]client.Operation, min(next-at, client.MaxBatch))
				for i := range operations {
					key := load.KeyName(growthPrefix, at+uint64(i))
					operations[i] = client.Operation{Method: http.MethodPut, Key: key, Value: value}
				}
				// A busy cluster may reject a batch.
				return waitFor(ctx, startLimit, "a batch to be stored", func() error {
					_, err := c.Batch(ctx, operations)
					return err
				})
			})
		}
		if err := batches.Wait(); err != nil {
			return 0, fmt.Errorf("fill: %w", err)
		}
		first = next
	}
	b.logProgress("%-44s %-7s", fmt.Sprintf("fill: up to %d keys of %s", first, formatSize(baseSize)), s.name)
	return first, awaitSameDigests(ctx, s, startLimit)
}

// measureIdle measures the cluster while it gets no requests.
func (b *bench) measureIdle(ctx context.Context, s *system, g *growth, keys uint64) error {
	if err := sleepFor(ctx, 3*time.Second); err != nil { // the nodes finish earlier work
		return err
	}
	before, err := s.readUsage()
	if err != nil {
		return err
	}
	begun := time.Now()
	if err := sleepFor(ctx, b.idleTime); err != nil {
		return err
	}
	after, err := s.readUsage()
	if err != nil {
		return err
	}
	i := idle{keys: keys, over: time.Since(begun), written: after.Written - before.Written}
	i.cpu = (after.CPU - before.CPU).Seconds() / i.over.Seconds() / nodes
	i.memory, err = s.largestMemory()
	if err != nil {
		return err
	}
	g.idle = append(g.idle, i)
	b.logProgress("%-44s %-7s %.2f %% of a core, %d MB, %d bytes written",
		fmt.Sprintf("idle with %d keys", keys), s.name, 100*i.cpu, i.memory/1e6, i.written)
	return nil
}

// filesLimit is how long nodes may take to write the files of all keys that were put.
const filesLimit = 10 * time.Minute

// awaitFiles waits until the nodes have written all key files, and syncs them. A stage then
// measures the cost of having the keys, without the cost of storing them.
func awaitFiles(ctx context.Context, s *system) error {
	err := waitFor(ctx, filesLimit, "the nodes to have written all files", func() error {
		for _, server := range s.servers {
			text, err := getBody(ctx, server+"/-/metrics")
			if err != nil {
				return err
			}
			unfiled, err := parseMetric(text, "snakes_unfiled_records")
			if err != nil {
				return err
			}
			if unfiled > 0 {
				return fmt.Errorf("%s has %.0f to write", server, unfiled)
			}
		}
		return nil
	})
	unix.Sync()
	return err
}

// measureStage measures the cluster once it has this number of keys.
func (b *bench) measureStage(ctx context.Context, s *system, g *growth, keys uint64) error {
	st := stage{keys: keys}
	begun := time.Now()
	if err := awaitFiles(ctx, s); err != nil {
		return err
	}
	st.filed = time.Since(begun)
	for range b.rounds {
		for _, work := range []struct {
			op    load.Op
			level string
			into  *sample
		}{
			{load.Put, "3", &st.put},
			{load.Get, "3", &st.get},
			{load.Get, "1", &st.one},
		} {
			round, err := b.runStageRound(ctx, s, keys, work.op, work.level)
			if err != nil {
				return err
			}
			work.into.addRound(sample{Result: round})
		}
	}
	var err error
	st.memory, err = s.largestMemory()
	g.stages = append(g.stages, st)
	return err
}

// runStageRound runs a load for one round, and waits until the files of its writes are on the disk.
func (b *bench) runStageRound(
	ctx context.Context, s *system, keys uint64, op load.Op, level string,
) (load.Result, error) {
	l, err := load.Start(ctx, load.Config{
		Servers: s.servers, Format: s.format(level, level), Op: op, Prefix: growthPrefix,
		Keys: load.Uniform(keys), Value: load.Value(baseSize), Connections: baseConnections,
	})
	if err != nil {
		return load.Result{}, err
	}
	err = sleepFor(ctx, b.warmup)
	l.Cut()
	err = errors.Join(err, sleepFor(ctx, b.duration))
	round := l.Stop()
	if err != nil {
		return round, context.Cause(ctx)
	}
	b.logProgress("%-44s %-7s %9.0f/s  p50 %-9v p99 %-9v %s",
		fmt.Sprintf("%v %s with %d keys", op, level, keys), s.name,
		round.Throughput(), round.Quantile(0.5), round.Quantile(0.99), round.Reasons())
	return round, awaitFiles(ctx, s)
}

// measureStatus measures the requests that show operators the state of a node.
func (b *bench) measureStatus(ctx context.Context, s *system, g *growth) (err error) {
	request := func(path string) func(int) error {
		return func(int) error {
			_, err := getBody(ctx, s.servers[0]+path)
			return err
		}
	}
	g.digest, err = measureCalls(ctx, time.Second, request("/-/digest"))
	if err != nil {
		return err
	}
	g.members, err = measureCalls(ctx, time.Second, request("/-/members"))
	if err != nil {
		return err
	}
	g.page, err = measureCalls(ctx, time.Second, func(int) error {
		body, err := getBody(ctx, s.servers[0]+"/-/ui/")
		g.pageBytes = len(body)
		return err
	})
	return err
}

// measureRestarts restarts the last node twice, after SIGTERM and after SIGKILL.
func (b *bench) measureRestarts(ctx context.Context, s *system, g *growth) error {
	const last = nodes - 1
	ready := func() (time.Duration, error) {
		begun := time.Now()
		if err := s.restartServer(last); err != nil {
			return 0, err
		}
		err := waitFor(ctx, 5*time.Minute, "the node to be ready again", func() error {
			if err := s.processes[last].checkRunning(); err != nil {
				return err
			}
			_, err := getBody(ctx, s.servers[last]+"/-/ready")
			return err
		})
		return time.Since(begun), err
	}
	if err := s.processes[last].stop(); err != nil {
		return err
	}
	var err error
	g.stopped, err = ready()
	if err != nil {
		return err
	}
	g.afterRestart, err = awaitLeastMemory(s.processes[last].pid())
	if err != nil {
		return err
	}
	s.killServer(last)
	g.killed, err = ready()
	if err != nil {
		return err
	}
	b.logProgress("%-44s %-7s %v after SIGTERM, %v after SIGKILL", "restart until ready", s.name,
		g.stopped.Round(time.Millisecond), g.killed.Round(time.Millisecond))
	return nil
}

// awaitLeastMemory waits until the memory of a process has not decreased for a second, and returns
// it in bytes. By then, the process has returned the memory that only its start needed.
func awaitLeastMemory(pid int) (least uint64, err error) {
	for since := time.Now(); time.Since(since) < time.Second; time.Sleep(50 * time.Millisecond) {
		u, err := proc.Of(pid)
		if err != nil {
			return 0, err
		}
		if least == 0 || u.RSS < least {
			least = u.RSS
			since = time.Now()
		}
	}
	return least, nil
}

// parseMetric returns the value of a metric without labels in the text format of Prometheus.
func parseMetric(text []byte, name string) (float64, error) {
	for line := range strings.Lines(string(text)) {
		if value, found := strings.CutPrefix(line, name+" "); found {
			return strconv.ParseFloat(strings.TrimSpace(value), 64)
		}
	}
	return 0, fmt.Errorf("no metric %s", name)
}

// parseDigest returns the digest and the number of keys in a response from /-/digest.
func parseDigest(body []byte) (string, error) {
	var d struct {
		Digest string `json:"digest"`
		Keys   uint64 `json:"keys"`
	}
	if err := json.Unmarshal(body, &d); err != nil {
		return "", fmt.Errorf("digest: %w", err)
	}
	if d.Digest == "" {
		return "", fmt.Errorf("no digest in %.100q", body)
	}
	return fmt.Sprintf("%s of %d keys", d.Digest, d.Keys), nil
}
