//go:build system

package overload

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

const smallMemory = 128 << 20

var tombstoneAge = flag.Duration("tombstone-age", 10*time.Second, "the nodes' --tombstone-age; with 10m, clients write 150 expiring keys per second")

// expiringKeys writes new keys with a TTL of one second over the Redis protocol.
type expiringKeys struct {
	t       *testing.T
	conn    net.Conn
	replies *bufio.Scanner
	length  int // of each key
	written int
}

func newExpiringKeys(t *testing.T, n *cluster.Node, length int) *expiringKeys {
	conn, err := net.Dial("tcp", n.Addr())
	cluster.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() }) // the node may have closed it
	return &expiringKeys{t: t, conn: conn, replies: bufio.NewScanner(conn), length: length}
}

// write sends a pipeline of SET commands, and returns the last error reply or "".
func (k *expiringKeys) write(count int) (rejection string) {
	var commands strings.Builder
	for range count {
		k.written++
		fmt.Fprintf(&commands, "SET %0*d 1 EX 1\r\n", k.length, k.written)
	}
	cluster.Must(k.t, k.conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err := io.WriteString(k.conn, commands.String())
	cluster.Must(k.t, err)
	for range count {
		if !k.replies.Scan() {
			k.t.Fatalf("the connection was closed after %d keys: %v", k.written, k.replies.Err())
		}
		if reply := k.replies.Text(); reply != "+OK" {
			rejection = reply
		}
	}
	return rejection
}

func readGauge(t *testing.T, n *cluster.Node, name string) int {
	t.Helper()
	match := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindStringSubmatch(n.Do(http.MethodGet, "/-/metrics", "").Body)
	if match == nil {
		t.Fatalf("%s has no metric %s", n, name)
	}
	value, err := strconv.ParseFloat(match[1], 64)
	cluster.Must(t, err)
	return int(value)
}

// The rate is that of 150 keys per second with the default tombstone age.
func TestMemoryLevelsOffWhileAMemberIsDown(t *testing.T) {
	c := cluster.New(t, cluster.Options{Nodes: 3, Memory: smallMemory, Args: []string{"--tombstone-age", tombstoneAge.String()}})
	c.Start()
	a, absent := c.Node(0), c.Node(2)
	cluster.Must(t, errors.Join(a.Put("deleted?w=all", "old").Expect(201), a.Put("kept?w=all", "old").Expect(201)))
	absent.Kill()
	cluster.Must(t, errors.Join(a.Delete("deleted").Expect(204), a.Put("written", "new").Expect(201)))

	const perAge, pipeline = 150 * 600, 250
	keys, began := newExpiringKeys(t, a, 35), time.Now()
	for keys.written < 3*perAge {
		if rejection := keys.write(pipeline); rejection != "" {
			t.Fatalf("after %d keys: %s", keys.written, rejection)
		}
		if keys.written%(perAge/4) == 0 {
			t.Logf("%v: %d keys written, %d tombstones, index %d MiB, heap target %d MiB, RSS %d MiB", time.Since(began).Round(time.Second), keys.written,
				readGauge(t, a, "snakes_tombstones"), readGauge(t, a, "snakes_index_bytes")>>20, readGauge(t, a, "go_memstats_next_gc_bytes")>>20,
				readGauge(t, a, "process_resident_memory_bytes")>>20)
		}
		time.Sleep(time.Until(began.Add(*tombstoneAge / perAge * time.Duration(keys.written))))
	}
	c.Await(*tombstoneAge, "the first tombstones to be purged", func() error {
		if purged := readGauge(t, a, "snakes_tombstones_collected_total"); purged < perAge {
			return fmt.Errorf("%d of %d were purged", purged, keys.written)
		}
		return nil
	})
	if table := a.Do(http.MethodGet, "/-/members?format=text", "").Body; !strings.Contains(table, "3 members, 2 alive, quorum 2") || !strings.Contains(table, "failed(needs-resync)") {
		t.Errorf("want three members of which one has to resynchronize, got:\n%s", table)
	}

	absent.Start()
	c.AwaitMembers(2 * time.Minute)
	c.AwaitConverged(2 * time.Minute)
	for _, n := range c.Nodes() {
		cluster.Must(t, errors.Join(n.Get("deleted?r=all").Expect(404), n.Get("kept?r=one").Expect(200, "old"), n.Get("written?r=one").Expect(200, "new")))
	}
}

func TestNewKeysAreRejectedBeforeMemoryRunsOut(t *testing.T) {
	c := cluster.New(t, cluster.Options{Nodes: 3, Memory: smallMemory})
	c.Start()
	a, b, absent := c.Node(0), c.Node(1), c.Node(2)
	cluster.Must(t, errors.Join(a.Put("changed?w=all", "old").Expect(201), a.Put("deleted?w=all", "old").Expect(201)))
	absent.Kill()
	keys, rejection := newExpiringKeys(t, a, 200), ""
	for !strings.HasPrefix(rejection, "-OOM ") {
		if rejection = keys.write(250); keys.written > 1_000_000 {
			t.Fatalf("no key was rejected for lack of memory; last error: %q", rejection)
		}
	}
	t.Logf("after %d keys, with an RSS of %d MiB: %s", keys.written, readGauge(t, a, "process_resident_memory_bytes")>>20, rejection)
	c.Await(time.Minute, "both nodes to reject new keys", func() error {
		_, err := b.Put(fmt.Sprint("0/new", time.Now().UnixNano()), "v").ExpectProblem(507, "memory-full")
		return err
	})
	cluster.Must(t, errors.Join(b.Put("changed", "new").Expect(201), b.Delete("deleted").Expect(204), b.Do(http.MethodGet, "/-/ready", "").Expect(200)))

	b.Kill() // a node must be able to load an index that is at its limit
	b.Start()
	absent.Start()
	c.AwaitMembers(2 * time.Minute)
	c.AwaitConverged(2 * time.Minute)
	cluster.Must(t, errors.Join(absent.Get("changed?r=one").Expect(200, "new"), absent.Get("deleted?r=one").Expect(404)))
}
