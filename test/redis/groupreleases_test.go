//go:build system

package redis

import (
	"bufio"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client/redis"
	"github.com/protocol7/snakes/test/cluster"
	"github.com/protocol7/snakes/test/release"
)

func TestRelease140NeitherDropsNorMisreadsAGroup(t *testing.T) {
	earlier, _, err := release.Build(t.Context(), "1.4.0", t.TempDir())
	if errors.Is(err, release.ErrNoHistory) {
		cluster.SkipMissing(t, "%v", err)
	}
	cluster.Must(t, err)
	nodes := cluster.New(t, cluster.Options{Nodes: 3})
	changing := nodes.Node(0)
	changing.Binary = earlier
	nodes.Start()
	restartWith := func(binary string) {
		changing.Stop()
		changing.Binary = binary
		changing.Start()
		nodes.AwaitMembers(time.Minute, nodes.Nodes()...)
	}
	// expect repeats a command, because the members learn of a restart gradually.
	expect := func(n *cluster.Node, line, want string) {
		t.Helper()
		nodes.Await(time.Minute, line, func() error {
			c := connectTo(t, n)
			defer c.Close()
			doOrRetry(t, c, "select", "9")
			_, err := c.Write(redis.AppendCommand(nil, strings.Fields(line)...))
			cluster.Must(t, err)
			reply, err := redis.NewReader(bufio.NewReader(c)).ReadStrings(redis.Limit{Item: 1 << 10, Total: 1 << 20})
			if got := fmt.Sprintf("%s %v", reply, err); !strings.Contains(got, want) {
				return fmt.Errorf("got %s, want %s", got, want)
			}
			return nil
		})
	}
	current := nodes.Node(1)
	run := func(binary string, n *cluster.Node, args ...string) {
		t.Helper()
		if out, err := n.Exec(binary, args...); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	run(cluster.Binary(t), current, "db", "create", "9", "--atomic")
	expect(current, "xadd s 1-* f v", "1-")
	expect(current, "xgroup create s g 0", "Consumer groups need release 1.5.0")
	restartWith(cluster.Binary(t))
	expect(current, "xgroup create s g 0", "OK")
	expect(current, "xreadgroup group g ann streams s >", "1-0")

	restartWith(earlier)
	for _, line := range []string{"xadd s 2-0 f v", "xtrim s maxlen 0", "xinfo stream s", "copy s t"} {
		expect(changing, line, "from a newer release")
	}
	backup := filepath.Join(t.TempDir(), "backup")
	run(earlier, changing, "backup", backup)
	expect(changing, "rename s moved", "OK")
	expect(current, "xpending moved g", "ann")
	expect(current, "xgroup destroy moved g", "1")
	expect(changing, "xrange moved - +", "1-0")

	restartWith(cluster.Binary(t))
	run(cluster.Binary(t), current, "restore", backup, "--replace", "--yes")
	expect(changing, "xpending s g", "ann")
}
