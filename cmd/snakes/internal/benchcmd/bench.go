package benchcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/cmd/snakes/load"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

const (
	// maxKeys and maxSize keep a typo from filling the disks of the members.
	maxKeys = 10_000_000
	maxSize = client.DefaultMaxValue
	// warmupDivisor divides the duration of a workload to give the unmeasured warm-up time.
	warmupDivisor = 10
	// minDeleteTime plus the duration of the run is the timeout for deleting the test keys.
	minDeleteTime = time.Minute
)

// bench holds the state of one run.
type bench struct {
	Config
	console cli.Console
	client  *client.Client

	// stored is the number of test keys that may exist. They are numbered from 0.
	stored uint64
}

// workloads are the values of --workload.
var workloads = map[string]load.Op{"put": load.Put, "get": load.Get, "mix": load.Mix}

// Run asks for confirmation, runs the workloads on the servers of c, deletes the keys and prints the report. It
// returns an error if a request has failed. cfg must be valid.
func Run(ctx context.Context, c *client.Client, cfg Config, console cli.Console) error {
	b := &bench{Config: cfg, console: console, client: c}
	limited, cancel := cli.WithTimeout(ctx, b.Timeout)
	defer cancel()
	members, err := c.Members(limited)
	if err != nil {
		return err
	}
	if err := console.Confirm(ctx, b.describeEffect(members)); err != nil {
		return err
	}
	report := benchReport{Cluster: members.Cluster, Known: members.Known, Alive: members.Alive, Options: b.Options}
	start := time.Now()
	err = b.runWorkloads(ctx, &report)
	if b.stored > 0 && !b.Keep {
		err = errors.Join(err, b.deleteKeys(ctx, time.Since(start)+minDeleteTime))
	}
	if err != nil {
		return err
	}
	if err := console.PrintResult(report, report.formatTable()); err != nil {
		return err
	}
	return report.checkFailures()
}

// describeEffect describes the run for the confirmation prompt.
func (b *bench) describeEffect(m client.Members) string {
	pace := "at full speed"
	keys := "overwrite and delete"
	if b.Rate > 0 {
		pace = fmt.Sprintf("at %v requests per second", b.Rate)
	}
	if b.Keep {
		keys = "overwrite"
	}
	return fmt.Sprintf("bench will load cluster %s (%s, %d alive) %s for %v.\nIt will %s keys that start with %s0.",
		m.Cluster, text.Pluralize(m.Known, "member"), m.Alive, pace,
		b.Duration*time.Duration(len(b.Workloads)), keys, b.Prefix)
}

// newLoad returns the load configuration that all workloads share.
func (b *bench) newLoad(op load.Op) load.Config {
	return load.Config{
		Servers:     b.client.Servers(),
		Format:      load.Snakes(b.ReadLevel, b.WriteLevel),
		Op:          op,
		Prefix:      b.Prefix,
		Keys:        load.Uniform(uint64(b.Keys)),
		Value:       load.Value(int(b.Size)),
		Connections: b.Connections,
		Token:       b.Token,
		RootCAs:     b.RootCAs,
		Timeout:     cmp.Or(b.Timeout, 24*time.Hour), // package load requires a timeout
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
	for _, name := range b.Workloads {
		cfg := b.newLoad(workloads[name])
		cfg.Rate = b.Rate
		switch {
		case name == "put" && b.Fresh:
			cfg.Keys = newKeys
		case name == "mix":
			cfg.Keys = load.Zipf(uint64(b.Keys))
		}
		result, err := b.runLoad(ctx, name, cfg, b.Duration)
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
	limited, cancel := cli.WithTimeout(ctx, b.Timeout)
	defer cancel()
	key := load.KeyName(b.Prefix, 0)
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
	progress := cli.NewProgress(b.console.Stderr, name)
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
		if !warm && passed >= duration/warmupDivisor {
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
		fmt.Fprintln(b.console.Stderr, "deleting the test keys; press Ctrl-C again to keep them")
	}
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx), limit, cli.TimeoutError(limit))
	defer cancel()
	cfg := b.newLoad(load.Delete)
	cfg.Keys = nil
	cfg.Requests = b.stored
	cfg.Retry = true
	if _, err := b.runLoad(ctx, "delete", cfg, 0); err != nil {
		return fmt.Errorf("could not delete all keys that start with %s: %w", b.Prefix, err)
	}
	return nil
}
