//go:build system && linux

package queues

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/release"
)

const (
	token      = "0123456789abcdef0123456789abcdef" // restricted to database 9
	adminToken = "fedcba9876543210fedcba9876543210"
	subnet     = "10.77.0."

	// The machines 0 to 2 run servers, and the next one runs the applications.
	servers    = 3
	appMachine = servers

	// patience exceeds the time that the slowest library needs to recover a job.
	patience = 4 * time.Minute
)

// localize replaces the placeholders in an example from the manual.
var localize = strings.NewReplacer("TOKEN", token, "10.0.0.", subnet).Replace

// testbed is a cluster of snakes or Valkey, with a further machine for applications.
type testbed struct {
	*cluster.Cluster
	t       *testing.T
	servers []server
	caFile  string // empty without TLS
	isOpen  bool   // the nodes have no tokens
}

// server controls the processes of one machine.
type server interface {
	Launch(args ...string)
	Kill()
	Freeze()
	Thaw()
}

func newTestbed(t *testing.T) *testbed {
	cluster.NeedPrograms(t, "redis-cli")
	options := cluster.Options{Nodes: servers + 1, Network: cluster.Namespaces, ClusterName: "snakes", Secret: true}
	return &testbed{Cluster: cluster.New(t, options), t: t}
}

func startSnakes(t *testing.T, tokenOptions ...string) *testbed {
	return newTestbed(t).startNodes(tokenOptions...)
}

// startWithTLS is startSnakes with certificates as in the production set-up.
func startWithTLS(t *testing.T) *testbed {
	b := newTestbed(t)
	key := filepath.Join(t.TempDir(), "ca.key")
	cluster.Must(t, exec.Command(cluster.Binary(t), "secret", "--ca", key).Run())
	b.caFile = filepath.Join(filepath.Dir(key), "ca.pem")
	for _, n := range b.Nodes() {
		n.Env = append(n.Env, "SNAKES_TLS_CA_KEY="+key)
	}
	return b.startNodes()
}

// startMixedCluster is startSnakes with the previous release on the node that succeeds the first master.
func startMixedCluster(t *testing.T) *testbed {
	previous, _, err := release.Build(t.Context(), release.Previous().Version, t.TempDir())
	if errors.Is(err, release.ErrNoHistory) {
		cluster.SkipMissing(t, "%v", err)
	}
	cluster.Must(t, err)
	b := newTestbed(t)
	b.Node(1).Binary = previous
	return b.startNodes()
}

func (b *testbed) startNodes(tokenOptions ...string) *testbed {
	t := b.t
	tokens := writeFile(t, "tokens", "admin "+adminToken+"\nwrite "+token+" name=jobs db=9 "+strings.Join(tokenOptions, " ")+"\n")
	for i, n := range b.Nodes()[:servers] {
		n.Args = nil
		if !b.isOpen {
			n.Args = []string{"--token-file", tokens}
		}
		if i > 0 {
			n.Args = append(n.Args, "--join", b.Node(0).Addr())
		}
		n.Start()
		b.servers = append(b.servers, n)
	}
	b.awaitMaster()
	b.runCommand(0, "db", "create", "7", "--redeliver") // for brpop; the libraries need no setting
	return b
}

// runCommand repeats a snakes command for the node on a machine until it succeeds.
func (b *testbed) runCommand(machine int, args ...string) {
	n := b.Node(machine)
	args = append(args, "--token-file", writeFile(b.t, "admin", adminToken))
	if b.caFile != "" {
		args = append(args, "--cacert", b.caFile, "--server", "https://"+n.Addr())
	}
	b.Await(patience, "snakes "+args[0]+" succeeds", func() error {
		_, err := n.Exec(cluster.Binary(b.t), args...)
		return err
	})
}

func (b *testbed) startHAProxy() {
	cluster.NeedPrograms(b.t, "haproxy")
	config := localize(readFile(b.t, "../../../deploy/haproxy/haproxy.cfg"))
	config = strings.NewReplacer("user haproxy", "", "group haproxy", "maxconn 200").Replace(config)
	spawn(b.t, b.Node(appMachine), "haproxy", "-db", "-f", writeFile(b.t, "haproxy.cfg", config))
	b.Await(patience, "HAProxy forwards commands", func() error {
		if reply := b.send("127.0.0.1:6379", "ping"); reply != "PONG\n" {
			return fmt.Errorf("got %q", reply)
		}
		return nil
	})
}

// send sends one command from the applications' machine. It returns the reply or the error as text.
func (b *testbed) send(address string, command ...string) string {
	args := []string{"--no-auth-warning", "-u", "redis://default:" + adminToken + "@" + address}
	if b.caFile != "" {
		args = append(args, "--tls", "--cacert", b.caFile)
	}
	reply, err := b.Node(appMachine).Exec("redis-cli", append(args, command...)...)
	if err != nil {
		return err.Error()
	}
	return reply
}

// awaitMaster waits until all Sentinels name one master that has two replicas, and returns its index.
func (b *testbed) awaitMaster() (master int) {
	b.Await(patience, "the cluster is complete", func() error {
		var named []string
		for _, n := range b.Nodes()[:servers] {
			reply := b.send(n.Addr(), "sentinel", "get-master-addr-by-name", "snakes")
			named = append(named, strings.Join(strings.Fields(reply), ":"))
		}
		host, _, err := net.SplitHostPort(named[0])
		master = slices.IndexFunc(b.Nodes(), func(n *cluster.Node) bool { return n.Host == host })
		if err != nil || master < 0 || slices.Min(named) != slices.Max(named) {
			return fmt.Errorf("the Sentinels name %q", named)
		}
		if info := b.send(named[0], "info", "replication"); !strings.Contains(info, "connected_slaves:2") {
			return fmt.Errorf("the master reports %q", info)
		}
		return nil
	})
	return master
}

// valkey is a machine with a Valkey server on port 6379 and a Sentinel on port 9000.
type valkey struct {
	t                            *testing.T
	machine                      *cluster.Node
	serverConfig, sentinelConfig string
	processes                    []*exec.Cmd
}

// startValkey starts Valkey with settings that minimize the loss of writes.
func startValkey(t *testing.T) *testbed {
	cluster.NeedPrograms(t, "valkey-server")
	const common = "user default on >TOKEN >" + adminToken + " ~* &* +@all\n"
	const sentinel = common + `port 9000
		sentinel monitor snakes 10.0.0.1 6379 2
		sentinel auth-pass snakes TOKEN
		sentinel sentinel-pass TOKEN
		sentinel down-after-milliseconds snakes 2000
		sentinel failover-timeout snakes 5000`
	b := newTestbed(t)
	for i, n := range b.Nodes()[:servers] {
		config := common + `masterauth TOKEN
			appendonly yes
			appendfsync always
			min-replicas-to-write 1
			min-replicas-max-lag 2
			repl-diskless-sync-delay 0
			dir ` + t.TempDir()
		if i > 0 {
			config += "\nreplicaof 10.0.0.1 6379"
		}
		v := &valkey{t: t, machine: n}
		v.serverConfig = writeFile(t, "valkey.conf", localize(config))
		v.sentinelConfig = writeFile(t, "sentinel.conf", localize(sentinel))
		v.Launch()
		b.servers = append(b.servers, v)
	}
	b.awaitMaster()
	return b
}

func (v *valkey) Launch(...string) {
	v.processes = []*exec.Cmd{
		spawn(v.t, v.machine, "valkey-server", v.serverConfig),
		spawn(v.t, v.machine, "valkey-server", v.sentinelConfig, "--sentinel"),
	}
}

func (v *valkey) Kill()   { v.signal(syscall.SIGKILL) }
func (v *valkey) Freeze() { v.signal(syscall.SIGSTOP) }
func (v *valkey) Thaw()   { v.signal(syscall.SIGCONT) }

func (v *valkey) signal(signal syscall.Signal) {
	for _, cmd := range v.processes {
		cluster.Must(v.t, cmd.Process.Signal(signal))
	}
}

// spawn runs a program until the test finishes.
func spawn(t *testing.T, machine *cluster.Node, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), program, args...)
	cluster.Must(t, machine.Spawn(cmd))
	t.Cleanup(func() { _ = cmd.Wait() }) // the exit status only reports the kill
	return cmd
}

func readFile(t *testing.T, path string) string {
	content, err := os.ReadFile(path)
	cluster.Must(t, err)
	return string(content)
}

// writeFile creates a file in a new temporary directory, and returns its path.
func writeFile(t *testing.T, name, content string) string {
	path := filepath.Join(t.TempDir(), name)
	cluster.Must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}
