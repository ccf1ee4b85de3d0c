//go:build system

package recovery

import (
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

const patience = 2 * time.Minute

func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }

// The bank has 20 accounts whose balances add up to 0, and a queue with one job for each transfer.
const (
	openBank = `for i = 0, 19 do redis.call('set', 'account' .. i, 0) end
		redis.call('del', 'jobs')
		for i = 1, 2000 do redis.call('rpush', 'jobs', string.rep('x', 1000)) end
		return redis.call('set', 'transfers', 2000)`
	transfer = `redis.call('incr', 'account' .. ARGV[1])
		redis.call('decr', 'account' .. ARGV[2])
		redis.call('rpush', 'jobs', string.rep('x', 1000))
		return redis.call('incr', 'transfers')`
	audit = `local total = 0
		for i = 0, 19 do total = total + redis.call('get', 'account' .. i) end
		local missing = redis.call('get', 'transfers') - redis.call('llen', 'jobs')
		return 'total ' .. total .. ', missing jobs ' .. missing .. ', keys ' .. redis.call('dbsize')`
	consistent = "total 0, missing jobs 0, keys 22"
)

// bank is a cluster with the bank in database 9.
type bank struct {
	*cluster.Cluster
	t *testing.T
	// backup is the path of a backup from before any fault.
	backup string
	// transfers is the count that the last acknowledged transfer has returned.
	transfers int
}

func newBank(t *testing.T, nodes int) *bank {
	c := cluster.New(t, cluster.Options{Nodes: nodes, Protected: true})
	c.Start()
	return newBankOn(t, c)
}

// newBankOn opens the bank through the first node of a running cluster.
func newBankOn(t *testing.T, c *cluster.Cluster) *bank {
	b := &bank{Cluster: c, t: t, backup: filepath.Join(t.TempDir(), "backup")}
	first := b.Node(0)
	b.do(first, "eval", openBank, "0")
	b.work(first)
	b.run(first, "backup", b.backup, "--yes")
	return b
}

// dial returns a connection to database 9, which lasts until the end of the test.
func dial(t *testing.T, n *cluster.Node) (*redis.Conn, error) {
	raw, err := net.Dial("tcp", n.Addr())
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { raw.Close() })
	conn := redis.NewConn(raw)
	if token, config := n.Credentials(); config != nil {
		config.ServerName = n.Host
		conn = redis.NewConn(tls.Client(raw, config))
		if _, err := conn.Do("auth", token); err != nil {
			return nil, err
		}
	}
	_, err = conn.Do("select", "9")
	return conn, err
}

// do retries a Redis command until it succeeds.
func (b *bank) do(n *cluster.Node, args ...string) (reply string) {
	b.t.Helper()
	b.Await(patience, args[0], func() error {
		conn, err := dial(b.t, n)
		if err != nil {
			return err
		}
		text, err := conn.Do(args...)
		reply = string(text)
		return err
	})
	return reply
}

// run retries a command of the CLI until it succeeds.
func (b *bank) run(n *cluster.Node, args ...string) (output string) {
	b.t.Helper()
	var last error
	b.Await(patience, "snakes "+strings.Join(args, " "), func() (err error) {
		output, err = n.Exec(cluster.Binary(b.t), args...)
		// A removal can take effect although its command has timed out.
		if last != nil && args[0] == "forget" && strings.Contains(output, "no member has this name") {
			b.t.Logf("the previous attempt has removed the member: %v", last)
			return nil
		}
		last = err
		return err
	})
	return output
}

// work makes 50 transfers.
func (b *bank) work(n *cluster.Node) {
	b.t.Helper()
	for range 50 {
		reply := b.do(n, "eval", transfer, "0", fmt.Sprint(rand.N(20)), fmt.Sprint(rand.N(20)))
		_, err := fmt.Sscan(reply, &b.transfers)
		cluster.Must(b.t, err)
	}
}

// wantIntact checks that the database is consistent, has all acknowledged transfers, and is not suspect.
func (b *bank) wantIntact(n *cluster.Node) {
	b.t.Helper()
	if got := b.do(n, "eval", audit, "0"); got != consistent {
		b.t.Errorf("the audit found: %s", got)
	}
	var transfers int
	if _, err := fmt.Sscan(b.do(n, "get", "transfers"), &transfers); err != nil || transfers < b.transfers {
		b.t.Errorf("got %d transfers (%v), want at least %d", transfers, err, b.transfers)
	}
	b.run(n, "db", "check", "9")
	if list := b.run(n, "db", "list"); strings.Contains(list, "suspect") {
		b.t.Errorf("the database is suspect:\n%s", list)
	}
}

// wantSuspect checks that the status and the metrics report the database, and that a restore ends that.
func (b *bank) wantSuspect(n *cluster.Node) {
	b.t.Helper()
	b.Await(patience, "the report of a suspect database", func() error {
		status, _ := n.Exec(cluster.Binary(b.t), "status") // it fails unless the cluster is OK
		if !strings.HasPrefix(status, "DEGRADED") || !strings.Contains(status, "Database 9 is suspect") {
			return fmt.Errorf("got the status %s", status)
		}
		if !strings.Contains(n.Get("-/metrics").Body, `snakes_atomic_suspect{db="9"} 1`) {
			return fmt.Errorf("the metrics lack the mark")
		}
		return nil
	})
	b.AwaitMembers(patience)
	b.run(n, "restore", b.backup, "--db", "9", "--replace")
	b.transfers = 0
	b.wantIntact(n)
}
