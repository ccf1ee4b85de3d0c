//go:build e2e

package test

import (
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

// The bank has accounts in 200 strings and in the 200 fields of a hash that is large enough for pages. A string
// exists only while its balance is not 0, and the balances add up to 0.
const (
	openBank = `for i = 0, 199 do redis.call('hset', 'accounts', i, 0, 'padding' .. i, string.rep('x', 1000)) end
		return 'OK'`
	transferInBank = `if redis.call('incrby', 'account' .. ARGV[1], ARGV[3]) == 0 then redis.call('del', 'account' .. ARGV[1]) end
		redis.call('hincrby', 'accounts', ARGV[2], -ARGV[3])
		return redis.call('incr', 'transfers')`
	auditBank = `local total, keys = 0, 2
		for i = 0, 199 do
			total = total + (redis.call('get', 'account' .. i) or 0) + redis.call('hget', 'accounts', i)
			keys = keys + redis.call('exists', 'account' .. i)
		end
		return total .. ' ' .. keys .. ' ' .. redis.call('get', 'transfers')`
)

// transferRandomly makes some transfers through the node at address, and returns the number of the last one.
func transferRandomly(address string, count int) (last int, err error) {
	raw, err := net.DialTimeout("tcp", address, time.Second)
	if err != nil {
		return 0, err
	}
	defer raw.Close()
	_ = raw.SetDeadline(time.Now().Add(10 * time.Second))
	conn := redis.NewConn(raw)
	reply, err := conn.Do("select", "9")
	for i := 0; i < count && err == nil; i++ {
		reply, err = conn.Do("eval", transferInBank, "0", fmt.Sprint(rand.N(200)), fmt.Sprint(rand.N(200)), fmt.Sprint(2*rand.N(2)-1))
	}
	if err == nil {
		_, err = fmt.Sscan(string(reply), &last)
	}
	return last, err
}

func TestBackupsOfADatabaseKeepTheTotalThroughFailures(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	snakes := func(n *cluster.Node, args ...string) {
		t.Helper()
		c.Await(2*time.Minute, "snakes "+args[0], func() error {
			out, err := n.Exec(cluster.Binary(t), args...)
			if err != nil {
				t.Logf("snakes %s: %v: %s", args[0], err, out)
			}
			return err
		})
	}
	ask := func(n *cluster.Node, args ...string) (reply []byte) {
		t.Helper()
		c.Await(time.Minute, args[0], func() (err error) {
			reply, err = doInDatabase(n, "9", args...)
			return err
		})
		return reply
	}
	ask(c.Node(0), "eval", openBank, "0")

	dir := t.TempDir()
	file := func(i int) string { return filepath.Join(dir, fmt.Sprint(i)) }
	var acknowledged []int // before each backup
	backUp := func(n *cluster.Node) {
		for _, flags := range [][]string{nil, {"--db", "9"}} {
			var last int
			c.Await(time.Minute, "a transfer", func() (err error) {
				last, err = transferRandomly(c.Node(0).Addr(), 1)
				return err
			})
			snakes(n, append([]string{"backup", file(len(acknowledged))}, flags...)...)
			acknowledged = append(acknowledged, last)
		}
	}
	func() {
		for _, n := range slices.Repeat(c.Nodes(), 3) {
			address := n.Addr()
			stop := cluster.Repeat(20*time.Millisecond, func() { _, _ = transferRandomly(address, 20) })
			defer stop()
		}
		backUp(c.Node(0))
		c.Node(1).Freeze()
		backUp(c.Node(2))
		c.Node(1).Thaw()
		backUp(c.Node(1))
		c.Node(2).Kill()
		backUp(c.Node(1))
		c.Node(2).Start()
		backUp(c.Node(2))
	}()

	fresh := cluster.Start(t, 1)
	for i, least := range acknowledged {
		for _, n := range []*cluster.Node{fresh.Node(0), c.Node(i % 3)} {
			snakes(n, "restore", file(i), "--replace")
			var total, keys, transfers int
			_, err := fmt.Sscan(string(ask(n, "eval", auditBank, "0")), &total, &keys, &transfers)
			if size := string(ask(n, "dbsize")); err != nil || total != 0 || transfers < least || size != fmt.Sprint(keys) {
				t.Errorf("backup %d: got the total %d, DBSIZE %s and %d transfers (%v), want 0, %d and at least %d",
					i, total, size, transfers, err, keys, least)
			}
		}
	}
	t.Logf("transfers before each backup: %v", acknowledged)
}
