//go:build e2e

package redis

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// groupSyntax has the commands whose replies contain no times. An entry is idle for a whole number of hours, plus
// the duration of the test.
var groupSyntax = []string{
	"XADD <key> 5-* f <longMember>", "XADD <key> 5-* f <longMember>", "XADD <key> 5-* f v", "XADD <key> MAXLEN 4|9 5-* f v",
	"XGROUP CREATE <key> <group> 0|0|$|<entry> MKSTREAM|MKSTREAM|_ <entriesRead>", "XGROUP CREATE <key> <group> 0 MKSTREAM",
	"XGROUP SETID <key> <group> 0|$|-|+|<entry> <entriesRead>", "XGROUP CREATECONSUMER|DELCONSUMER <key> <group> <consumer>",
	"XREADGROUP GROUP <group> <consumer> <popCount> NOACK|_|_|_ STREAMS <key> >",
	"XREADGROUP GROUP <group> <consumer> COUNT 1|2 STREAMS <key> >", "XREADGROUP <popCount> GROUP <group> <consumer> STREAMS <key> 0|<entry>",
	"XREADGROUP GROUP <group> <consumer> <popCount> STREAMS <key> <key> >|>|0|$ >|>|0|+",
	"XACK <key> <group> <entry> <entry>|_", "XPENDING <key> <group>", "XINFO GROUPS <key>", "XDEL <key> <entry>",
	"XCLAIM <key> <group> <consumer> <minIdle> <entry> <entry>|_ <claimOption> <claimOption>",
	"XAUTOCLAIM <key> <group> <consumer> <minIdle> -|0|(5-1|<entry> <popCount> JUSTID|_", "<rareGroupCommand>",
}

func init() {
	argumentValues["group"] = []string{"g", "g", "g", "h"}
	argumentValues["consumer"] = []string{"a", "b", "", "\xff\x00", strings.Repeat("c", 900)}
	argumentValues["entry"] = strings.Fields("5 5-0 5-1 5-1 5-2 5-2 5-3 5-3 5-4 5-5 5-6 5-7 5-9 5-12 6 x")
	argumentValues["minIdle"] = strings.Fields("0 0 0 -1 1800000 1800000 5400000 x")
	argumentSyntax["entriesRead"] = []string{"_", "_", "_", "ENTRIESREAD 0|1|3|99|-1|-2|x"}
	argumentSyntax["claimOption"] = []string{
		"_", "FORCE", "FORCE", "JUSTID", "IDLE 3600000|7200000|-5|x", "TIME -1|9999999999999|x", "RETRYCOUNT 0|7|-1|x",
		"LASTID <entry>",
	}
	argumentSyntax["rareGroupCommand"] = []string{
		"XGROUP DESTROY <key> <group>", "DEL <key>", "COPY <key> <key> REPLACE", "RENAME <key> <key>", "XTRIM <key> MAXLEN 0|2",
		"XREAD GROUP|NOACK|COUNT 1 _|1 STREAMS <key> 0", "XREADGROUP COUNT 1 NOACK STREAMS <key> >", "XREAD STREAMS <key> +",
		"XSETID <key> 5-20 <streamState>",
	}
}

// roundTimes replaces the times in a reply to XINFO or XPENDING by hours ago, and removes the fields that depend on
// how a stream is stored.
func roundTimes(r reply) reply {
	const hour = 3600_000
	r.Items = slices.Clone(r.Items)
	for i := range r.Items {
		item := &r.Items[i]
		n, err := strconv.ParseInt(item.Text, 10, 64)
		label := r.Items[max(i-1, 0)].Text
		isPendingRow := len(r.Items) == 4 && i == 2 && r.Items[3].Kind == ':'
		switch {
		case err != nil || item.Kind != ':' || n < 0:
			*item = roundTimes(*item)
		case strings.HasPrefix(label, "radix-tree"):
			item.Text = "0"
		case n > 1e12:
			item.Text = fmt.Sprint((time.Now().UnixMilli() - n + hour/2) / hour)
		case label == "idle" || label == "inactive" || isPendingRow:
			item.Text = fmt.Sprint((n + hour/2) / hour)
		}
	}
	return r
}

func TestDifferentialOfConsumerGroups(t *testing.T) {
	t.Parallel()
	valkey := startValkey(t)
	snakes := cluster.Start(t, 1).Node(0).Addr()
	reports := []string{
		"XINFO STREAM <key> FULL <popCount>", "XINFO STREAM <key>", "XINFO CONSUMERS <key> <group>",
		"XPENDING <key> <group> -|(5-1|<entry> +|(5-4|<entry> <count> <consumer>|_",
		"XPENDING <key> <group> IDLE <minIdle> - + 9 <consumer>|_",
	}
	for _, protocol := range []int{2, 3} {
		g := &generator{Rand: rand.New(rand.NewPCG(cluster.Seed(), uint64(protocol))), syntax: groupSyntax}
		p := connectPair(t, snakes, valkey, protocol, 9)
		for round := range 300 {
			if round%30 == 0 {
				p.compare([]request{{"FLUSHDB"}})
			}
			streams := keys[:2]
			var pipeline []request
			for range 6 {
				pipeline = append(pipeline, g.commandOn(streams))
			}
			if g.oneIn(4) {
				pipeline = append(pipeline, g.scriptOn(streams[0]))
			} else if g.oneIn(4) {
				pipeline = append(pipeline, request{"MULTI"}, g.expand(g.pick(groupSyntax[:len(groupSyntax)-1]...), streams), request{"EXEC"})
			}
			p.compare(pipeline)
			report := []request{g.expand(g.pick(reports...), streams), {"XINFO", "STREAM", g.pick(streams...), "FULL"}}
			got, want := p.snakes.send(report), p.valkey.send(report)
			for i, r := range report {
				if difference := findDifference(r, roundTimes(got[i]), roundTimes(want[i])); difference != "" {
					t.Fatalf("RAPID_SEED=%d: after\n%s\n%s differs: %s", cluster.Seed(), p.describeHistory(), r, difference)
				}
			}
		}
	}
}

// writeGroups writes the stream "jobs" with two groups. One has count pending entries.
func writeGroups(c *connection, count int) {
	writes := []request{{"XGROUP", "CREATE", "jobs", "idle \xff", "$", "MKSTREAM"}, {"XGROUP", "CREATE", "jobs", "workers", "0"}}
	for i := range count + 10 {
		writes = append(writes, request{"XADD", "jobs", fmt.Sprint(i + 1), "n", fmt.Sprint(i)})
	}
	mustSend(c, append(writes,
		request{"XDEL", "jobs", "1"},
		request{"XREADGROUP", "GROUP", "workers", "ann", "COUNT", fmt.Sprint(count + 1), "STREAMS", "jobs", ">"},
		request{"XACK", "jobs", "workers", "3"},
		request{"XCLAIM", "jobs", "workers", "bob", "0", "4", "IDLE", "7200000", "RETRYCOUNT", "5"},
		request{"XGROUP", "CREATECONSUMER", "jobs", "workers", "new"},
	)...)
}

// expectSameGroups compares the stream "jobs", except for the times of consumers, which an import cannot set.
func expectSameGroups(t *testing.T, how string, source, target *connection) {
	t.Helper()
	r := request{"XINFO", "STREAM", "jobs", "FULL", "COUNT", "0"}
	if difference := findDifference(r, roundTimes(mustSend(target, r)[0]), roundTimes(mustSend(source, r)[0])); difference != "" {
		t.Errorf("%s: %.1000s", how, difference)
	}
}

func TestConsumerGroupsMoveBothWays(t *testing.T) {
	t.Parallel()
	for _, count := range []int{5, 10_500} {
		t.Run(fmt.Sprint(count), func(t *testing.T) {
			nodes := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--max-value", "64KiB", "--keys", "any"}})
			nodes.Start()
			valkey, n := startValkey(t), nodes.Node(0)
			source := openDatabase(t, valkey, "1")
			writeGroups(source, count)
			first := openDatabase(t, n.Addr(), "1")
			n.MustSnakes(t, "import", "redis://"+valkey+"/1")
			expectSameGroups(t, "live import", source, first)
			expectContains(t, "the web UI", n.Get("-/ui/value?key=1/jobs").Body, "<td>workers</td><td>3</td>", "<td>8</td>")

			file := filepath.Join(t.TempDir(), "export.json")
			cluster.Must(t, os.WriteFile(file, []byte(n.MustSnakes(t, "export")), 0o600))
			mustSend(first, request{"DEL", "jobs"})
			n.MustSnakes(t, "import", file)
			expectSameGroups(t, "export to a file", source, first)

			backup := filepath.Join(t.TempDir(), "backup")
			n.MustSnakes(t, "backup", backup)
			n.MustSnakes(t, "restore", backup, "--db", "1", "--into", "7", "--yes")
			expectSameGroups(t, "restore", source, openDatabase(t, n.Addr(), "7"))
			n.MustSnakes(t, "db", "check", "7")

			n.MustSnakes(t, "import", saveDump(source), "--database", "2")
			expectSameGroups(t, "RDB import", source, openDatabase(t, n.Addr(), "2"))
			n.MustSnakes(t, "export", "redis://"+valkey+"/2")
			expectSameGroups(t, "export to Valkey", source, openDatabase(t, valkey, "2"))

			mustSend(source, request{"XDEL", "jobs", "4", "5"})
			expectImport(t, n, []string{"redis://" + valkey + "/1"}, 1, `skipped "jobs": it has pending entries`, "(entries: 2)")
			expectImport(t, n, []string{"redis://" + valkey + "/1", "--skip-invalid"}, 0, `"jobs" is copied without`, "(entries: 2)")
		})
	}
}
