//go:build e2e

package redis

import (
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// writeStreams writes streams whose last ID is not that of an entry, and returns their keys.
func writeStreams(c *connection) (keys []string) {
	writes := []request{
		{"XADD", "emptied", "MAXLEN", "0", "7-7", "f", "v"},
		{"XGROUP", "CREATE", "unused", "group", "$", "MKSTREAM"},
		{"XADD", "short", "1-1", "f", "", "f", "\xff"},
		{"XSETID", "short", "9-9"},
		{"EXPIRE", "short", "3600"},
	}
	for i := range 11_000 {
		writes = append(writes, request{"XADD", "long", fmt.Sprint(i + 1), "n", fmt.Sprint(i)})
	}
	mustSend(c, append(writes, request{"XDEL", "long", "5", "11000"})...)
	return []string{"emptied", "unused", "short", "long"}
}

func TestStreamsAndLargeCollectionsMoveBothWays(t *testing.T) {
	t.Parallel()
	nodes := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--max-value", "64KiB"}})
	nodes.Start()
	valkey, n := startValkey(t), nodes.Node(0)
	source := openDatabase(t, valkey, "1")
	keys := append(writeStreams(source), writeAllTypes(source, 3)...)
	keys = append(keys, writeAllTypes(source, 25_000)...)
	expectCopy := func(address, database string) {
		t.Helper()
		target := openDatabase(t, address, database)
		expectSameKeys(t, source, target, keys...)
		expectKeyCount(t, target, len(keys))
	}
	expectImport(t, n, []string{"redis://" + valkey + "/1"}, 0)
	expectCopy(n.Addr(), "1")
	expectImport(t, n, []string{saveDump(source), "--database", "2"}, 0)
	expectCopy(n.Addr(), "2")
	expectImport(t, n, []string{"redis://" + n.Addr() + "/2", "--database", "3"}, 0)
	expectCommand(t, n, []string{"export", "redis://" + valkey + "/3"}, 0)
	expectCopy(valkey, "3")

	// A member that the node rejects leaves the old value in place.
	member := strings.Repeat("x", 100_000)
	mustSend(openDatabase(t, valkey, "4"), request{"RPUSH", "list3", member},
		request{"RPUSH", "list25000", "a", member, member, member, member, member, member})
	expectImport(t, n, []string{"redis://" + valkey + "/4", "--database", "1"}, 1, "2 keys could not be imported")
	expectCopy(n.Addr(), "1")
}

func TestADatabaseMovesIntoAnotherOfTheSameCluster(t *testing.T) {
	t.Parallel()
	n := cluster.Start(t, 1).Node(0)
	for from, to := range map[string]string{"0": "8", "1": "9"} {
		source := openDatabase(t, n.Addr(), from)
		keys := writeAllTypes(source, 12_000)
		for range 2 { // the second copy of database 0 must not include the first
			expectImport(t, n, []string{"redis://" + n.Addr() + "/" + from, "--database", to}, 0, "imported 5 keys")
		}
		expectSameKeys(t, source, openDatabase(t, n.Addr(), to), keys...)
	}
}
