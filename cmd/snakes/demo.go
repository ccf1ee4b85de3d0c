package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
)

const (
	// maxDemoNodes keeps a typo from filling the machine with nodes.
	maxDemoNodes = 20
	// demoStartTimeout is the timeout for forming the cluster, about 100 times the usual time.
	demoStartTimeout = 30 * time.Second
)

// demo holds the state of one run of 'snakes demo', which runs several nodes in this process.
type demo struct {
	program
	nodes     int
	port      int // of the first node; 0: free ports for all
	logLevel  choice
	keys      choice
	databases []string
}

func newDemo(p program) *demo {
	return &demo{program: p, logLevel: newLogLevelFlag("warn"), keys: newKeysFlag()}
}

func (d *demo) newCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "demo", Short: "Run a temporary cluster in one process",
		Long: `Runs a cluster in one process, on consecutive ports starting at --port. If one of these ports is in
use, it picks free ports instead. Every node serves the HTTP API, the Redis protocol and the web UI
on its port.

The data is stored in a temporary directory, which is deleted on Ctrl-C or SIGTERM.`,
		Example:     "  snakes demo\n  snakes demo --nodes 5 -p 9100",
		Annotations: localCommand,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if d.nodes < 1 || d.nodes > maxDemoNodes {
				return usageErrorf(cmd, "--nodes %d must be between 1 and %d", d.nodes, maxDemoNodes)
			}
			if d.port < 0 || d.port+d.nodes-1 > 65535 {
				return usageErrorf(cmd,
					"--port %d is out of range: the ports of all %d nodes must be between 1 and 65535", d.port, d.nodes)
			}
			if err := (node.Config{AtomicDatabases: d.databases}).Validate(); err != nil {
				return usageErrorf(cmd, "%v", err)
			}
			d.bufferStderr(cmd)
			return d.runDemo(cmd.Context(), cmd.Flags())
		},
	}
	cmd.Flags().IntVar(&d.nodes, "nodes", 3, "`NUMBER` of nodes")
	cmd.Flags().IntVarP(&d.port, "port", "p", node.DefaultPort,
		"`PORT` of the first node; 0 picks free ports for all nodes")
	cmd.Flags().Var(&d.keys, "keys", keysUsage)
	cmd.Flags().StringArrayVar(&d.databases, "atomic-db", nil, databasesUsage)
	cmd.Flags().Var(&d.logLevel, "log-level", "minimum level of log messages")
	return cmd
}

// runDemo runs the nodes until one of them fails or ctx is done. Cancellation is not an error.
func (d *demo) runDemo(ctx context.Context, flags *pflag.FlagSet) (err error) {
	dir, err := os.MkdirTemp("", "snakes-demo-")
	if err != nil {
		return fmt.Errorf("create a temporary directory: %w", err)
	}
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	failures := make(chan error, d.nodes)
	defer func() {
		stop()
		running.Wait()
		close(failures)
		for failure := range failures {
			err = errors.Join(err, failure)
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}()

	ports, taken := d.choosePorts()
	if taken != nil {
		fmt.Fprintf(d.stderr, "Using free ports: %v\n", taken)
	}
	logger := newLogger(d.program, d.logLevel.value, "text")
	var addresses []string
	for i, port := range ports {
		cfg := node.Config{
			Port: port, Data: filepath.Join(dir, fmt.Sprintf("data%d", i+1)), Join: addresses[max(i-1, 0):],
			Version: releaseName(), Logger: logger.Named(fmt.Sprintf("node%d", i+1)),
			AtomicDatabases: d.databases, BootstrapImmediately: true,
		}
		setKeys(&cfg, flags, nil)
		n, err := node.Open(cfg)
		if err != nil {
			return fmt.Errorf("node %d: %w", i+1, err)
		}
		addresses = append(addresses, n.Address())
		running.Go(func() {
			if err := n.Run(ctx); err != nil {
				failures <- fmt.Errorf("node %d: %w", i+1, err)
				stop()
			}
		})
	}
	if err := awaitCluster(ctx, addresses); err != nil {
		if ctx.Err() != nil {
			return nil // interrupted, or a node failed, whose error is in failures
		}
		return err
	}
	if _, err := fmt.Fprint(d.stdout, d.formatGuide(dir, addresses)); err != nil {
		return fmt.Errorf("write to standard output: %w", err)
	}
	<-ctx.Done()
	return nil
}

// choosePorts returns consecutive ports starting at --port. If one is in use, it returns the reason
// and all zeros, which make the nodes pick free ports.
func (d *demo) choosePorts() (ports []int, taken error) {
	ports = make([]int, d.nodes)
	if d.port == 0 {
		return ports, nil
	}
	for i := range ports {
		if err := checkPort(d.port + i); err != nil {
			return make([]int, d.nodes), err
		}
		ports[i] = d.port + i
	}
	return ports, nil
}

// checkPort returns an error if a node cannot listen on port of the loopback address.
func checkPort(port int) error {
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	tcp, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	udp, err := net.ListenPacket("udp", address)
	if err != nil {
		return errors.Join(err, tcp.Close())
	}
	return errors.Join(tcp.Close(), udp.Close())
}

// awaitCluster waits until each node sees all nodes alive and synced, and has the databases of --atomic-db.
func awaitCluster(ctx context.Context, addresses []string) error {
	c, err := client.New(client.Config{Servers: addresses})
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, demoStartTimeout)
	defer cancel()
	isBehind := func(v client.View) bool {
		unsynced := slices.ContainsFunc(v.Members.Members, func(m client.Member) bool { return !m.Synced })
		return unsynced || v.Members.Known != len(addresses) || v.Members.Alive != len(addresses) ||
			len(v.Members.MissingDatabases) > 0
	}
	var behind client.View
	for range every(ctx, 20*time.Millisecond) {
		views, _ := c.Survey(ctx) // each view has its own error
		first := slices.IndexFunc(views, isBehind)
		if first < 0 {
			return nil
		}
		behind = views[first]
	}
	return errors.Join(fmt.Errorf("the cluster did not form: node %s sees %d of %d members after %v; "+
		"run with --log-level info for details",
		behind.Server, behind.Members.Known, len(addresses), demoStartTimeout), behind.Err)
}

// formatGuide returns the startup message, with equivalent node commands and requests to try.
func (d *demo) formatGuide(dir string, addresses []string) string {
	var b strings.Builder
	last := len(addresses) - 1
	nodes := fmt.Sprintf("%d nodes are running", len(addresses))
	commands := "To start the same nodes yourself"
	if len(addresses) == 1 {
		nodes = "1 node is running"
		commands = "To start the same node yourself"
	}
	fmt.Fprintf(&b, "%s, with temporary data in %s. Press Ctrl-C to stop.\n%s:\n\n", nodes, dir, commands)
	for i, address := range addresses {
		_, port, _ := net.SplitHostPort(address) // valid, because a node listens on it
		fmt.Fprintf(&b, "  snakes -p %s -d data%s", port, port)
		if i > 0 {
			fmt.Fprintf(&b, " --join %s", addresses[i-1])
		}
		if d.keys.value == anyKeys {
			b.WriteString(" --keys any")
		}
		for _, list := range d.databases {
			b.WriteString(" --atomic-db " + strings.Join(strings.Fields(list), ","))
		}
		b.WriteString("\n")
	}
	_, lastPort, _ := net.SplitHostPort(addresses[last])
	fmt.Fprintf(&b, `
Try these commands in another terminal:

  curl -X PUT -d "some value" http://%s/foo
  curl "http://%s/foo?r=2"
  curl "http://%s/-/members?format=text"
  redis-cli -p %s incr visits
  snakes get foo --server http://%s

The web UI is at http://%s/-/ui/
`, addresses[0], addresses[last], addresses[last/2], lastPort, addresses[last], addresses[0])
	return b.String()
}
