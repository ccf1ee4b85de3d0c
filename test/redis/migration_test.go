//go:build e2e

package redis

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// openDatabase connects to a server and selects a database.
func openDatabase(t *testing.T, address, database string) *connection {
	c := connect(t, address)
	mustSend(c, request{"SELECT", database})
	return c
}

// writeAllTypes writes a string and collections with the given number of members, and returns their keys.
func writeAllTypes(c *connection, members int) (keys []string) {
	writes := []request{{"RPUSH", "list"}, {"SADD", "set"}, {"HSET", "hash"}, {"ZADD", "zset"}, {"SET", "a/\xff %20", "\x00", "EX", "900"}}
	for i := range members {
		n := strconv.Itoa(i)
		writes[0] = append(writes[0], strconv.Itoa(i%7))
		writes[1] = append(writes[1], n)
		writes[2] = append(writes[2], n, "v")
		writes[3] = append(writes[3], fmt.Sprint(float64(i%100)/10), n)
	}
	writes[3] = append(writes[3], "inf", "\xfe")
	for _, w := range writes {
		w[1] += strconv.Itoa(members)
		keys = append(keys, w[1])
		mustSend(c, w)
	}
	mustSend(c, request{"EXPIRE", keys[0], "7200"}, request{"EXPIRE", keys[3], "3600"})
	return keys
}

func expectKeyCount(t *testing.T, c *connection, want int) {
	t.Helper()
	if got := mustSend(c, request{"KEYS", "*"})[0]; len(got.Items) != want {
		t.Errorf("got the keys %.500s, want %d", got, want)
	}
}

// saveDump returns the path of a new snapshot.
func saveDump(c *connection) string {
	return filepath.Join(mustSend(c, request{"SAVE"}, request{"CONFIG", "GET", "dir"})[1].Items[1].Text, "dump.rdb")
}

func TestImportReadsAnRDBFile(t *testing.T) {
	t.Parallel()
	nodes := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--max-value", "1MiB"}})
	nodes.Start()
	valkey, n := startValkey(t), nodes.Node(0)
	first, second := openDatabase(t, valkey, "1"), openDatabase(t, valkey, "2")
	small, large := writeAllTypes(first, 3), writeAllTypes(second, 2000)
	mustSend(first, request{"XADD", "events", "*", "a", "1"}, request{"XGROUP", "CREATE", "events", "g", "0"},
		request{"RPUSH", "huge", strings.Repeat("x", 1<<20+1), "y"})
	path := saveDump(first)
	dump, err := os.ReadFile(path)
	cluster.Must(t, err)

	for want, content := range map[string]string{
		"it is truncated":     string(dump[:len(dump)-20]),
		"temporary Redis":     "REDIS0099" + string(dump[9:]),
		"is not an RDB file,": "<html>Access denied</html>",
	} {
		cluster.Must(t, os.WriteFile(path+".rdb", []byte(content), 0o600))
		expectImport(t, n, []string{path + ".rdb"}, 1, want)
	}
	expectImport(t, n, []string{path, "--database", "5"}, 2, "requires --source-db")
	expectImport(t, n, []string{path, "--dry-run", "--skip-invalid"}, 0, "would import 6 keys", "would import 5 keys")
	expectImport(t, n, []string{path, "--dry-run"}, 1, `skipped "huge": a member of the list`, "would write nothing")
	expectImport(t, n, []string{path}, 1, `cannot import "huge"`, "nothing was written")
	expectKeyCount(t, openDatabase(t, n.Addr(), "1"), 0)
	expectKeyCount(t, openDatabase(t, n.Addr(), "2"), 0)

	expectImport(t, n, []string{path, "--skip-invalid"}, 0, `skipped "huge": a member of the list`, "1 key that could not be imported")
	expectSameKeys(t, first, openDatabase(t, n.Addr(), "1"), append(small, "events")...)
	expectSameKeys(t, second, openDatabase(t, n.Addr(), "2"), large...)

	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, _ = w.Write(dump) // Close reports the error
	cluster.Must(t, w.Close())
	cluster.Must(t, os.WriteFile(path+".gz", compressed.Bytes(), 0o600))
	expectImport(t, n, []string{path + ".gz", "--source-database", "2", "--database", "5"}, 0, "database 1 is not copied")
	expectSameKeys(t, second, openDatabase(t, n.Addr(), "5"), large...)
	if out, err := n.Exec("sh", "-c", `cat "$1" | "$0" import - --source-database 2 --database 6`, cluster.Binary(t), path); err != nil {
		t.Fatalf("import from a pipe: %v\n%s", err, out)
	}
	expectSameKeys(t, second, openDatabase(t, n.Addr(), "6"), large...)
}

func TestExportCopiesADatabaseToValkey(t *testing.T) {
	t.Parallel()
	nodes := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--keys", "any"}})
	nodes.Start()
	valkey, n := startValkey(t, "--rename-command", "CONFIG", ""), nodes.Node(0)
	source, target := openDatabase(t, n.Addr(), "1"), openDatabase(t, valkey, "1")
	keys := append(writeAllTypes(source, 3), writeAllTypes(source, 20_000)...)
	mustSend(target, request{"SET", "list3", "old"}, request{"SET", "set20000", "old", "EX", "600"})
	url := "redis://" + valkey
	expectCommand(t, n, []string{"export", url + "/1", "--if-absent"}, 0, "exported 8 keys", "2 keys that already existed")
	expectCommand(t, n, []string{"export", url + "/1", "--server", cluster.FreeAddress(t) + "," + n.Addr()}, 0, "exported 10 keys")
	expectSameKeys(t, source, target, keys...)
	expectKeyCount(t, target, len(keys))

	// A database does not know the whole name of a key that was created over HTTP.
	mustSend(connect(t, n.Addr()), request{"SET", "short", "v"})
	cluster.Must(t, n.Put(client.ShortenName("0/"+strings.Repeat("long", 100)), "v").Expect(http.StatusCreated))
	expectCommand(t, n, []string{"export", url + "/2", "--database", "0"}, 1, "exported 1 key\n", "only a hash of this long key")
	expectCommand(t, n, []string{"export", url + "/99"}, 1, "DB index is out of range")
	expectCommand(t, n, []string{"export", url, "--format", "csv"}, 2, "--format only applies")
	expectCommand(t, n, []string{"export", "redis://" + n.Addr() + "/1"}, 1, "contains the target database")
}

// startLossyProxy forwards connections to a server. After it has forwarded a transaction, it calls
// losesReply, and closes the connection instead of delivering the result if that returns true.
func startLossyProxy(t *testing.T, address string, losesReply func() bool) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	cluster.Must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	forward := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("tcp", address)
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(server, client)
			_ = server.Close()
		}()
		var window []byte
		for b := make([]byte, 1); err == nil; {
			if _, err = io.ReadFull(server, b); err != nil {
				return
			}
			window = append(window[max(len(window)-8, 0):], b...)
			if string(window) == "QUEUED\r\n*" && losesReply() {
				return
			}
			_, err = client.Write(b)
		}
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go forward(client)
		}
	}()
	return listener.Addr().String()
}

func TestChunksAreAppliedOnceAndPublishedTogether(t *testing.T) {
	t.Parallel()
	valkey, n := startValkey(t), cluster.Start(t, 1).Node(0)
	source, target := connect(t, n.Addr()), connect(t, valkey)
	push := request{"RPUSH", "list"}
	for i := range 50_000 {
		push = append(push, strconv.Itoa(i))
	}
	mustSend(source, push)
	var lost atomic.Int32
	proxy := startLossyProxy(t, valkey, func() bool { return lost.Add(1) > 0 })
	expectCommand(t, n, []string{"export", "redis://" + proxy}, 0, "exported 1 key")
	expectSameKeys(t, source, target, "list")
	expectKeyCount(t, target, 1)
	if lost.Load() < 3 {
		t.Errorf("got %d transactions, want several chunks", lost.Load())
	}

	// A copy that fails after its first chunk leaves the old value and no temporary key.
	mustSend(target, request{"SET", "list", "old"})
	admin := connect(t, valkey)
	proxy = startLossyProxy(t, valkey, func() bool {
		admin.send([]request{{"ACL", "SETUSER", "default", "-rpush"}})
		return false
	})
	expectCommand(t, n, []string{"export", "redis://" + proxy}, 1, "NOPERM")
	expectKeyCount(t, target, 1)
	if got := mustSend(target, request{"GET", "list"})[0].Text; got != "old" {
		t.Errorf("got %q, want the old value", got)
	}
}
