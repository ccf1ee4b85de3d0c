//go:build e2e

package redis

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/seed"
)

// awkwardParts are the parts of generated keys and values. They are special in URLs, patterns, the Redis
// protocol, or the keys of snakes.
var awkwardParts = []string{
	"a", "0/", "1/", "9/", "/", "//", "-/", ".", "..", "%", "%2F", "%01", "\x01", "\x00", "\xff", "\r\n", " ", "*", "[", `\`,
	`"`, "base64:", "12", "~sha256:", "SnakesCopy", strings.Repeat("東京都", 12), strings.Repeat("q=a b&", 30), strings.Repeat("k", 3000),
}

func randomText(random *rand.Rand) (text string) {
	for range random.IntN(5) {
		text += awkwardParts[random.IntN(len(awkwardParts))]
	}
	return text
}

// writeRandomKeys replaces the content of the selected database.
func writeRandomKeys(c *connection, random *rand.Rand) {
	writes := []request{{"FLUSHDB"}}
	for range 60 {
		key := randomText(random)
		writes = append(writes, request{"DEL", key})
		kind := random.IntN(6)
		for range 1 + random.IntN(4) {
			a, b := randomText(random), randomText(random)
			score := strconv.FormatFloat(random.NormFloat64()*1e9, 'g', -1, 64)
			writes = append(writes, []request{
				{"SET", key, a}, {"HSET", key, a, b}, {"SADD", key, a}, {"RPUSH", key, a}, {"ZADD", key, score, a}, {"XADD", key, "*", a, b},
			}[kind])
		}
		if random.IntN(2) == 0 {
			writes = append(writes, request{"PEXPIRE", key, strconv.Itoa(3_600_000 + random.IntN(1e9))})
		}
	}
	mustSend(c, writes...)
}

func listKeys(c *connection) (keys []string) {
	for _, item := range mustSend(c, request{"KEYS", "*"})[0].Items {
		keys = append(keys, item.Text)
	}
	slices.Sort(keys)
	return keys
}

func expectSameDatabase(t *testing.T, source, target *connection) {
	t.Helper()
	keys := listKeys(source)
	if got := listKeys(target); !slices.Equal(got, keys) {
		t.Fatalf("got the keys %.60q, want %.60q", got, keys)
	}
	expectSameKeys(t, source, target, keys...)
}

// Each round also replaces the keys of the previous one, in both directions.
func TestRandomDatabasesMoveToSnakesAndBackUnchanged(t *testing.T) {
	t.Parallel()
	nodes := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--keys", "any"}})
	nodes.Start()
	n, valkey, back := nodes.Node(0), startValkey(t), startValkey(t)
	for round, roundSeed := range slices.Collect(seed.Series(6)) {
		random := rand.New(rand.NewPCG(roundSeed, 0))
		databases := []string{"0", "1", "9"}
		var dump string
		for _, database := range databases {
			source := openDatabase(t, valkey, database)
			writeRandomKeys(source, random)
			dump = saveDump(source)
			if round%2 == 0 {
				expectImport(t, n, []string{"redis://" + valkey + "/" + database, "--delete-stale", "--yes"}, 0)
			}
		}
		if round%2 == 1 {
			expectImport(t, n, []string{dump, "--delete-stale", "--yes"}, 0)
		}
		if round%3 == 2 { // also through a text file
			file := filepath.Join(t.TempDir(), "keys.json")
			cluster.Must(t, os.WriteFile(file, []byte(expectCommand(t, n, []string{"export"}, 0)), 0o600))
			mustSend(connect(t, n.Addr()), request{"FLUSHALL"})
			expectImport(t, n, []string{file}, 0)
		}
		for _, database := range databases {
			source := openDatabase(t, valkey, database)
			expectSameDatabase(t, source, openDatabase(t, n.Addr(), database))
			expectCommand(t, n, []string{"export", "redis://" + back + "/" + database, "--delete-stale", "--yes"}, 0)
			expectSameDatabase(t, source, openDatabase(t, back, database))
		}
	}
}

func expectKeys(t *testing.T, c *connection, want ...string) {
	t.Helper()
	if got := listKeys(c); !slices.Equal(got, want) {
		t.Fatalf("got the keys %.80q, want %.80q", got, want)
	}
}

func TestAnImportStaysInItsDatabase(t *testing.T) {
	t.Parallel()
	valkey, n := startValkey(t), cluster.Start(t, 1).Node(0)
	source, queue := connect(t, valkey), openDatabase(t, n.Addr(), "9")
	mustSend(queue, request{"RPUSH", "jobs", "a"})
	mustSend(source, request{"SET", "9/jobs", "text"}, request{"SET", "other", "1"})
	url, dump := "redis://"+valkey, saveDump(source)
	expectImport(t, n, []string{url, "--dry-run"}, 0, "would create database 0", "would import 2 keys")
	if list := n.MustSnakes(t, "db", "list"); strings.Contains(list, "\n0 ") {
		t.Errorf("a dry run has created database 0: %s", list)
	}
	expectImport(t, n, []string{dump}, 0, "imported 2 keys")
	expectImport(t, n, []string{url, "--atomic", "--db", "8"}, 0, "imported 2 keys")
	expectSameDatabase(t, source, connect(t, n.Addr()))
	if got := mustSend(queue, request{"LLEN", "jobs"})[0].Text; got != "1" {
		t.Errorf("the queue has %s jobs, want 1", got)
	}
}

func TestStaleKeysAreDeletedOnlyAfterACompleteAndConfirmedCopy(t *testing.T) {
	t.Parallel()
	nodes := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--keys", "any"}})
	nodes.Start()
	valkey, n := startValkey(t), nodes.Node(0)
	source, target, other := openDatabase(t, valkey, "1"), openDatabase(t, n.Addr(), "1"), openDatabase(t, n.Addr(), "2")
	long := "cache:" + strings.Repeat("x", 300)
	mustSend(source, request{"SET", "cache:new", "1"}, request{"SET", long, "1"}, request{"SET", "queue:new", "1"},
		request{"SETRANGE", "cache:huge", "11000000", "x"})
	mustSend(target, request{"MSET", "cache:old", "1", long, "0", long + "old", "0", "queue:old", "1"})
	mustSend(other, request{"SET", "cache:old", "1"})
	args := func(flags ...string) []string {
		return append([]string{"redis://" + valkey + "/1", "--match", "cache:*"}, flags...)
	}
	expectImport(t, n, args("--delete-stale"), 2, "permanently deletes 2 keys", "Pass --yes")
	expectKeyCount(t, target, 4)
	expectImport(t, n, args("--delete-stale", "--yes", "--skip-invalid"), 0, "nothing is deleted, because the copy is incomplete")
	mustSend(source, request{"DEL", "cache:huge"})
	expectImport(t, n, args(), 0, "already had 2 keys that the source lacks")
	expectImport(t, n, args("--delete-stale", "--dry-run"), 0, "would delete 2 stale keys")
	expectKeyCount(t, target, 5)

	out := expectImport(t, n, args("--delete-stale", "--yes", "-o", "json"), 0)
	var result struct {
		Copied, Deleted int
		Shortened       []struct{ Key string }
	}
	cluster.Must(t, json.Unmarshal([]byte(out[strings.Index(out, `{"dry_run"`):]), &result))
	if result.Copied != 2 || result.Deleted != 2 || len(result.Shortened) != 0 {
		t.Errorf("got %+v", result)
	}
	if got := mustSend(target, request{"EXISTS", "cache:new", long, "queue:old"})[0].Text; got != "3" {
		t.Errorf("%s of the 3 keys that must stay exist", got)
	}
	expectKeyCount(t, target, 3)
	expectKeys(t, other, "cache:old")

	// Only Valkey has the whole name of a long key that was created over HTTP, so the export must not delete it.
	mustSend(target, request{"DEL", long})
	cluster.Must(t, n.Put(client.ShortenName("1/"+long), "1").Expect(http.StatusCreated))
	export := []string{"export", "redis://" + valkey + "/1", "--delete-stale", "--yes"}
	expectCommand(t, n, export, 1, "nothing is deleted")
	expectCommand(t, n, append(export, "--match", "queue:*"), 0, "deleted 1 stale key")
	expectKeys(t, source, "cache:new", long, "queue:old")
}

func TestADryRunReportsWhatTheImportReports(t *testing.T) {
	t.Parallel()
	nodes := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--max-value", "64KiB"}})
	nodes.Start()
	valkey, n := startValkey(t), nodes.Node(0)
	source := openDatabase(t, valkey, "1")
	mustSend(source, request{"GEOADD", "shops", "13.4", "52.5", "berlin"}, request{"ZADD", "due", "1800000000000", "job"},
		request{"RPUSH", "list", strings.Repeat("x", 100_000)},
		request{"XADD", "events", "1-1", "a", "1"}, request{"XADD", "events", "1-2", "a", "2"},
		request{"XGROUP", "CREATE", "events", "g", "0"}, request{"XREADGROUP", "GROUP", "g", "c", "STREAMS", "events", ">"},
		request{"XDEL", "events", "1-1"})
	for i, from := range []string{"redis://" + valkey + "/1", saveDump(source)} {
		for _, flag := range []string{"--dry-run", "--dry-run=false"} {
			expectImport(t, n, []string{from, "--db", fmt.Sprint(i + 1), "--skip-invalid", flag}, 0, " 3 keys\n",
				`1 of the sorted sets, such as "shops"`, `skipped "list": a member`, "without its pending entries that were deleted or released with XNACK (entries: 1)")
		}
	}
	expectImport(t, n, []string{"redis://" + valkey + "/1", "--db", "3", "--dry-run"}, 1, "would create database 3", "2 keys could not be imported")

	plain := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--keys", "plain"}})
	plain.Start()
	mustSend(source, request{"SET", "not:plain", "1"})
	for _, flag := range []string{"--dry-run", "--dry-run=false"} {
		expectImport(t, plain.Node(0), []string{"redis://" + valkey + "/1", "--skip-invalid", flag}, 0, " 4 keys\n",
			`skipped "not:plain": the nodes run with --keys plain`)
	}
}

func TestTheBaseOfAnAppendOnlyFileIsNotMistakenForASnapshot(t *testing.T) {
	t.Parallel()
	n := cluster.Start(t, 1).Node(0)
	source := connect(t, startValkey(t, "--appendonly", "yes", "--appendfsync", "always"))
	dir := filepath.Join(filepath.Dir(saveDump(source)), "appendonlydir")
	base := filepath.Join(dir, "appendonly.aof.1.base.rdb")
	expectImport(t, n, []string{base}, 0, "has no keys")
	mustSend(source, request{"SET", "later", "1"})

	content, err := os.ReadFile(base)
	cluster.Must(t, err)
	renamed := filepath.Join(t.TempDir(), "dump.rdb")
	cluster.Must(t, os.WriteFile(renamed, content, 0o600))
	expectImport(t, n, []string{renamed}, 1, "lacks later writes", "--force")
	expectImport(t, n, []string{base, "--force"}, 0)

	var out string
	for _, path := range []string{base, dir, filepath.Dir(dir), dir + "/appendonly.aof.manifest", dir + "/appendonly.aof.1.incr.aof"} {
		out = expectImport(t, n, []string{path}, 1, "append-only file", "--dir "+filepath.Dir(dir)+" ")
	}
	// The advice works.
	_, advice, _ := strings.Cut(out, `"redis-server --port 6380 `)
	advice, _, _ = strings.Cut(advice, `"`)
	expectImport(t, n, []string{"redis://" + awaitLoaded(t, startValkey(t, strings.Fields(advice)...))}, 0, "imported 1 key")
}

// awaitLoaded returns the address of a server once it has loaded its data.
func awaitLoaded(t *testing.T, address string) string {
	c := connect(t, address)
	cluster.Await(t, time.Minute, "Valkey has loaded its data", func() error {
		if r := c.send([]request{{"DBSIZE"}})[0]; r.Kind == '-' {
			return errors.New(r.Text)
		}
		return nil
	})
	return address
}

func TestTheLargestValuesOfADatabaseMove(t *testing.T) {
	t.Parallel()
	nodes := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--keys", "any"}})
	nodes.Start()
	n, valkey := nodes.Node(0), startValkey(t)
	limit, err := strconv.Atoi(mustSend(connect(t, n.Addr()), request{"CONFIG", "GET", "atomic-max-bulk-len"})[0].Items[1].Text)
	cluster.Must(t, err)
	source, value := openDatabase(t, valkey, "1"), strings.Repeat("x", limit)
	mustSend(source, request{"SET", "string", value}, request{"HSET", "hash", "result", value})
	expectImport(t, n, []string{saveDump(source)}, 0, "imported 2 keys")

	file := filepath.Join(t.TempDir(), "keys.json")
	text := strings.ReplaceAll(expectCommand(t, n, []string{"export"}, 0), `"key":"1/`, `"key":"2/`)
	cluster.Must(t, os.WriteFile(file, []byte(text), 0o600))
	expectImport(t, n, []string{file, "--atomic", "--dry-run"}, 0, "would import 2 keys")
	expectImport(t, n, []string{file, "--atomic"}, 0, "imported 2 keys")
	expectCommand(t, n, []string{"export", "redis://" + valkey + "/2"}, 0, "exported 2 keys")
	expectSameDatabase(t, source, openDatabase(t, valkey, "2"))
}
