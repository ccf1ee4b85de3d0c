package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/cmd/snakes/load"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

const (
	// maxBenchKeys and maxBenchSize keep a typo from filling the disks of the members.
	maxBenchKeys = 10_000_000
	maxBenchSize = client.DefaultMaxValue
	// benchWarmup divides the duration of a workload to give the unmeasured warm-up time.
	benchWarmup = 10
	// minDeleteTime plus the duration of the run is the timeout for deleting the test keys.
	minDeleteTime = time.Minute
)

// bench holds the state of one run of 'snakes bench'.
type bench struct {
	*remoteCommands
	benchOptions
	client    *client.Client
	workloads []string
	duration  time.Duration
	prefix    string
	keep      bool

	// stored is the number of test keys that may exist. They are numbered from 0.
	stored uint64
}

// benchWorkloads are the values of --workload.
var benchWorkloads = map[string]load.Op{"put": load.Put, "get": load.Get, "mix": load.Mix}

func (r *remoteCommands) newBenchCommand() *cobra.Command {
	b := &bench{remoteCommands: r}
	b.Size = 256
	cmd := &cobra.Command{
		Use: "bench", Short: "Measure the throughput and latency of a cluster",
		Long: `Writes a set of test keys, runs each workload against them, and prints throughput and latency. By
default it saturates the cluster, which slows down other clients; use --rate to limit the load. It
asks for confirmation, unless --yes is given.

Test keys consist of --prefix and nine digits. Existing values under these keys are overwritten, and
no other keys are touched. The test keys are deleted at the end, even after Ctrl-C, unless --keep is
given.

Without --rate, each connection waits for a response before it sends the next request. A stalled
member then receives no requests, which makes tail latency look better than it is (coordinated
omission). With --rate, requests are scheduled at fixed times and latency is measured from the
scheduled time.`,
		Example: `  snakes bench
  snakes bench --workload put -w quorum --connections 1 --size 16KiB
  snakes bench --server http://a:9000,http://b:9000,http://c:9000 --rate 1000 --yes -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := b.checkFlags(cmd); err != nil {
				return err
			}
			return b.runBench(cmd.Context())
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&b.workloads, "workload", []string{"put", "get", "mix"},
		"`LIST` of workloads: put, get, or mix (95% reads, mostly of a few hot keys)")
	f.IntVar(&b.Connections, "connections", 64, "`NUMBER` of connections, spread over the servers")
	f.DurationVar(&b.duration, "duration", 10*time.Second,
		"`TIME` to run each workload; the first 10% is warm-up and is not measured")
	f.Var((*byteSize)(&b.Size), "size", "size of each value")
	f.IntVar(&b.Keys, "keys", 10_000, "`NUMBER` of keys")
	f.BoolVar(&b.Fresh, "fresh", false, "write a new key with each put instead of overwriting existing keys")
	f.Float64Var(&b.Rate, "rate", 0, "`REQUESTS` per second; 0 means unlimited")
	f.StringVar(&b.prefix, "prefix", "snakesbench", "`PREFIX` of the test keys")
	f.BoolVar(&b.keep, "keep", false, "do not delete the test keys afterwards")
	addLevelFlag(f, &b.ReadLevel, "read-level", "r", "respond to a read")
	addLevelFlag(f, &b.WriteLevel, "write-level", "w", "store a write")
	return cmd
}

func (b *bench) checkFlags(cmd *cobra.Command) error {
	if len(b.workloads) == 0 {
		return usageErrorf(cmd, "--workload must not be empty")
	}
	for _, name := range b.workloads {
		if _, known := benchWorkloads[name]; !known {
			return usageErrorf(cmd, "--workload %q must be put, get or mix", name)
		}
	}
	for _, flag := range []struct {
		name         string
		value, limit int64
	}{
		{"connections", int64(b.Connections), load.MaxConnections},
		{"keys", int64(b.Keys), maxBenchKeys},
		{"size", b.Size, maxBenchSize},
	} {
		if flag.value < 1 || flag.value > flag.limit {
			return usageErrorf(cmd, "--%s %d must be between 1 and %d", flag.name, flag.value, flag.limit)
		}
	}
	switch {
	case b.duration < 100*time.Millisecond:
		return usageErrorf(cmd, "--duration %v must be at least 100ms", b.duration)
	case b.Rate < 0:
		return usageErrorf(cmd, "--rate %v must not be negative", b.Rate)
	}
	return nil
}

// runBench asks for confirmation, runs the workloads, deletes the keys and prints the report.
func (b *bench) runBench(ctx context.Context) error {
	return b.sendRequest(ctx, func(limited context.Context, c *client.Client) error {
		if err := b.rejectLocalToken(); err != nil {
			return err
		}
		b.client = c
		b.Servers, _ = b.serversFlag() // the report shows the servers as the user typed them
		if len(b.Servers) == 0 {
			b.Servers = c.Servers()
		}
		members, err := c.Members(limited)
		if err != nil {
			return err
		}
		if err := b.console().Confirm(ctx, b.describeEffect(members)); err != nil {
			return err
		}
		report := benchReport{
			Cluster:      members.Cluster,
			Known:        members.Known,
			Alive:        members.Alive,
			benchOptions: b.benchOptions,
		}
		start := time.Now()
		err = b.runWorkloads(ctx, &report)
		if b.stored > 0 && !b.keep {
			err = errors.Join(err, b.deleteKeys(ctx, time.Since(start)+minDeleteTime))
		}
		if err != nil {
			return err
		}
		if err := b.console().PrintResult(report, report.formatTable()); err != nil {
			return err
		}
		return report.checkFailures()
	})
}

// describeEffect describes the run for the confirmation prompt.
func (b *bench) describeEffect(m client.Members) string {
	pace := "at full speed"
	keys := "overwrite and delete"
	if b.Rate > 0 {
		pace = fmt.Sprintf("at %v requests per second", b.Rate)
	}
	if b.keep {
		keys = "overwrite"
	}
	return fmt.Sprintf("bench will load cluster %s (%s, %d alive) %s for %v.\nIt will %s keys that start with %s0.",
		m.Cluster, text.Pluralize(m.Known, "member"), m.Alive, pace,
		b.duration*time.Duration(len(b.workloads)), keys, b.prefix)
}

// newLoad returns the load configuration that all workloads share.
func (b *bench) newLoad(op load.Op) load.Config {
	return load.Config{
		Servers:     b.client.Servers(),
		Format:      load.Snakes(b.ReadLevel, b.WriteLevel),
		Op:          op,
		Prefix:      b.prefix,
		Keys:        load.Uniform(uint64(b.Keys)),
		Value:       load.Value(int(b.Size)),
		Connections: b.Connections,
		Token:       b.token,
		RootCAs:     b.rootCAs,
		Timeout:     cmp.Or(b.timeout, 24*time.Hour), // package load requires a timeout
	}
}

// runWorkloads stores the keys, runs the workloads and adds their results to report.
func (b *bench) runWorkloads(ctx context.Context, report *benchReport) error {
	if err := b.tryKey(ctx); err != nil {
		return err
	}
	b.stored = uint64(b.Keys)
	fill := b.newLoad(load.Put)
	fill.Keys = nil
	fill.Requests = uint64(b.Keys)
	fill.Retry = true
	if _, err := b.runLoad(ctx, "store", fill, 0); err != nil {
		return err
	}
	newKeys := load.Sequence(b.stored)
	for _, name := range b.workloads {
		cfg := b.newLoad(benchWorkloads[name])
		cfg.Rate = b.Rate
		switch {
		case name == "put" && b.Fresh:
			cfg.Keys = newKeys
		case name == "mix":
			cfg.Keys = load.Zipf(uint64(b.Keys))
		}
		result, err := b.runLoad(ctx, name, cfg, b.duration)
		b.stored = newKeys(nil)()
		if err != nil {
			return err
		}
		report.Results = append(report.Results, newBenchResult(name, result))
	}
	return nil
}

// tryKey writes and reads one key, so that an invalid consistency level fails with the same error
// as in other commands.
func (b *bench) tryKey(ctx context.Context) error {
	limited, cancel := b.withTimeout(ctx)
	defer cancel()
	key := load.KeyName(b.prefix, 0)
	value := client.Value{Data: load.Value(int(b.Size))}
	if _, err := b.client.Put(limited, key, value, client.Level(b.WriteLevel)); err != nil {
		return err
	}
	b.stored = 1
	_, _, err := b.client.Get(limited, key, client.Level(b.ReadLevel))
	return err
}

// runLoad runs a load for duration, or until all its requests are done if duration is 0. The result
// excludes the warm-up.
func (b *bench) runLoad(
	ctx context.Context, name string, cfg load.Config, duration time.Duration,
) (load.Result, error) {
	l, err := load.Start(ctx, cfg)
	if err != nil {
		return load.Result{}, err
	}
	defer l.Stop()
	progress := cli.NewProgress(b.stderr, name)
	defer progress.Clear()
	start := time.Now()
	warm := duration == 0
	tick := time.Tick(20 * time.Millisecond)
	for {
		select {
		case <-l.Ended():
			return l.Wait(), context.Cause(ctx)
		case <-tick:
		}
		passed := time.Since(start)
		if duration > 0 && passed >= duration {
			return l.Stop(), context.Cause(ctx)
		}
		if !warm && passed >= duration/benchWarmup {
			warm = true
			l.Cut()
		}
		done := passed.Seconds() / max(duration.Seconds(), math.SmallestNonzeroFloat64)
		if cfg.Requests > 0 {
			done = float64(l.Done()) / float64(cfg.Requests)
		}
		progress.ShowShare(done, float64(l.Done())/passed.Seconds())
	}
}

// deleteKeys deletes all test keys, even after an interrupt. A second interrupt exits the process.
func (b *bench) deleteKeys(ctx context.Context, limit time.Duration) error {
	if ctx.Err() != nil {
		fmt.Fprintln(b.stderr, "deleting the test keys; press Ctrl-C again to keep them")
	}
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx), limit, cli.TimeoutError(limit))
	defer cancel()
	cfg := b.newLoad(load.Delete)
	cfg.Keys = nil
	cfg.Requests = b.stored
	cfg.Retry = true
	if _, err := b.runLoad(ctx, "delete", cfg, 0); err != nil {
		return fmt.Errorf("could not delete all keys that start with %s: %w", b.prefix, err)
	}
	return nil
}
