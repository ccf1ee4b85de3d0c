package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/benchcmd"
	"github.com/protocol7/snakes/node/client"
)

func (r *remoteCommands) newBenchCommand() *cobra.Command {
	b := benchcmd.Config{Size: 256}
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
			if err := b.Validate(); err != nil {
				return usageErrorf(cmd, "%v", err)
			}
			return r.runBench(cmd.Context(), b)
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&b.Workloads, "workload", []string{"put", "get", "mix"},
		"`LIST` of workloads: put, get, or mix (95% reads, mostly of a few hot keys)")
	f.IntVar(&b.Connections, "connections", 64, "`NUMBER` of connections, spread over the servers")
	f.DurationVar(&b.Duration, "duration", 10*time.Second,
		"`TIME` to run each workload; the first 10% is warm-up and is not measured")
	f.Var((*byteSize)(&b.Size), "size", "size of each value")
	f.IntVar(&b.Keys, "keys", 10_000, "`NUMBER` of keys")
	f.BoolVar(&b.Fresh, "fresh", false, "write a new key with each put instead of overwriting existing keys")
	f.Float64Var(&b.Rate, "rate", 0, "`REQUESTS` per second; 0 means unlimited")
	f.StringVar(&b.Prefix, "prefix", "snakesbench", "`PREFIX` of the test keys")
	f.BoolVar(&b.Keep, "keep", false, "do not delete the test keys afterwards")
	addLevelFlag(f, &b.ReadLevel, "read-level", "r", "respond to a read")
	addLevelFlag(f, &b.WriteLevel, "write-level", "w", "store a write")
	return cmd
}

// runBench completes cfg with the client flags, and runs the benchmark.
func (r *remoteCommands) runBench(ctx context.Context, cfg benchcmd.Config) error {
	return r.withClient(ctx, func(c *client.Client) error {
		if err := r.rejectLocalToken(); err != nil {
			return err
		}
		cfg.Token = r.token
		cfg.RootCAs = r.rootCAs
		cfg.Timeout = r.timeout
		cfg.Servers, _ = r.serversFlag() // the report shows the servers as the user typed them
		if len(cfg.Servers) == 0 {
			cfg.Servers = c.Servers()
		}
		return benchcmd.Run(ctx, c, cfg, r.console())
	})
}
