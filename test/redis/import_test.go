//go:build e2e

package redis

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// mustSend sends a pipeline in which no command may fail.
func mustSend(c *connection, pipeline ...request) []reply {
	c.t.Helper()
	replies := c.send(pipeline)
	for i, r := range replies {
		if r.Kind == '-' {
			c.t.Fatalf("%.200s: %s", pipeline[i], r)
		}
	}
	return replies
}

// expectImport runs snakes import, checks its exit code and output, and returns the output.
func expectImport(t *testing.T, n *cluster.Node, args []string, code int, want ...string) string {
	t.Helper()
	return expectCommand(t, n, append([]string{"import"}, args...), code, want...)
}

// expectCommand is like expectImport for any command.
func expectCommand(t *testing.T, n *cluster.Node, args []string, code int, want ...string) string {
	t.Helper()
	out, err := n.Exec(cluster.Binary(t), args...)
	got := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got = exit.ExitCode()
	}
	if got != code || slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(out, text) }) {
		t.Fatalf("%q: got exit code %d, want %d and %q in\n%s", args, got, code, want, out)
	}
	return out
}

// describeKey returns the type and content of a key, and its expiry time.
func describeKey(c *connection, key string) (content string, expires time.Time) {
	replies := mustSend(c, request{"TYPE", key}, request{"PEXPIRETIME", key})
	read := map[string]request{
		"string": {"GET", key}, "hash": {"HGETALL", key}, "set": {"SMEMBERS", key},
		"zset": {"ZRANGE", key, "0", "-1", "WITHSCORES"}, "list": {"LRANGE", key, "0", "-1"}, "none": {"EXISTS", key},
		"stream": {"XRANGE", key, "-", "+"},
	}[replies[0].Text]
	value := mustSend(c, read)[0]
	parts := []string{value.Text}
	if read[0] == "XRANGE" {
		info := mustSend(c, request{"XINFO", "STREAM", key})[0].Items
		at := slices.IndexFunc(info, func(r reply) bool { return r.Text == "last-generated-id" })
		parts = append(parts, info[at+1].Text)
	}
	if read[0] == "ZRANGE" {
		for i := 1; i < len(value.Items); i += 2 {
			value.Items[i].Text = normalizeScore(value.Items[i].Text)
		}
	}
	width := 1
	if read[0] == "HGETALL" {
		width = 2
	}
	for member := range slices.Chunk(value.Items, width) {
		parts = append(parts, fmt.Sprint(member))
	}
	if read[0] == "HGETALL" || read[0] == "SMEMBERS" {
		slices.Sort(parts)
	}
	milliseconds, err := strconv.ParseInt(replies[1].Text, 10, 64)
	cluster.Must(c.t, err)
	return replies[0].Text + fmt.Sprintf("%q", parts), time.UnixMilli(milliseconds)
}

func expectSameKeys(t *testing.T, source, target *connection, keys ...string) {
	t.Helper()
	for _, key := range keys {
		want, wantExpiry := describeKey(source, key)
		got, gotExpiry := describeKey(target, key)
		if got != want || !gotExpiry.Equal(wantExpiry) {
			t.Errorf("%.80q: got %.200s until %v, want %.200s until %v", key, got, gotExpiry, want, wantExpiry)
		}
	}
}

func TestImportCopiesAllTypesFromValkey(t *testing.T) {
	t.Parallel()
	valkey, n := startValkey(t), cluster.Start(t, 3).Node(0)
	source, target := connect(t, valkey), connect(t, n.Addr())
	mustSend(source, request{"SET", "elsewhere", "1"}, request{"SELECT", "2"})
	mustSend(target, request{"SELECT", "2"})
	large := request{"RPUSH", "large"}
	for i := range 20_000 {
		large = append(large, strconv.Itoa(i%7))
	}
	writes := []request{
		{"SET", "user:1", "ann", "EX", "3600"},
		{"SET", "", ""},
		{"SET", "/api/\r\n\xff%20", "\x00\xfe"},
		{"SET", strings.Repeat("long ", 900), "v"},
		{"HSET", "hash", "a", "1", "\xff", "base64:", "", ""},
		{"PEXPIRE", "hash", "7200000"},
		{"SADD", "set", "1", "2", "x y"},
		{"EXPIRE", "set", strconv.Itoa(100 * 365 * 86400)},
		{"ZADD", "zset", "-inf", "a", "0.1", "b", "1e300", "c", "inf", "d", "0.1", "\xfe", "313692313.26922596", "e"},
		{"EXPIRE", "zset", "600"},
		{"RPUSH", "list", "b", "a", "b", ""},
		{"EXPIRE", "list", "900"},
		large,
	}
	for i := range 1500 { // more than one page of SCAN
		writes = append(writes, request{"SET", fmt.Sprint("n:", i), "v"})
	}
	mustSend(source, writes...)
	mustSend(source, request{"XADD", "events", "*", "a", "1"}, request{"HEXPIRE", "hash", "9000", "FIELDS", "1", "a"})
	keys := []string{"n:1499", "events"}
	for _, w := range writes[:13] {
		keys = append(keys, w[1])
	}
	url := "redis://" + valkey + "/2"

	expectImport(t, n, []string{url, "--dry-run"}, 1, "would import 1509 keys\n", "1 key could not be imported")
	if got := mustSend(target, request{"DBSIZE"})[0].Text; got != "0" {
		t.Fatalf("a dry run wrote %s keys", got)
	}
	expectImport(t, n, []string{url, "--skip-invalid"}, 0, "imported 1510 keys\n",
		"database 0 is not copied (keys: 1)", `the hash "hash" is copied without its TTLs on fields`)
	expectSameKeys(t, source, target, keys...)

	// A repeated import replaces keys, whatever their type and TTL, instead of merging them.
	mustSend(source, request{"HDEL", "hash", "a"}, request{"PERSIST", "list"}, request{"DEL", "user:1", "set"}, request{"SADD", "user:1", "x"}, request{"SET", "set", "x"})
	expectImport(t, n, []string{url, "--skip-invalid"}, 0, "imported 1510 keys\n")
	expectSameKeys(t, source, target, keys...)

	mustSend(target, request{"DEL", "zset", "n:1499"}, request{"SET", "list", "mine"}, request{"SET", "n:0", "mine"})
	expectImport(t, n, []string{url, "--if-absent", "--skip-invalid"}, 0, "imported 2 keys\n", "skipped 1508 keys that already existed")
	expectSameKeys(t, source, target, "zset", "n:1499")
	if got := mustSend(target, request{"MGET", "list", "n:0"})[0].String(); got != `*[$"mine" $"mine"]` {
		t.Errorf("--if-absent overwrote keys: got %s", got)
	}

	expectImport(t, n, []string{"redis://" + valkey, "--database", "2", "--prefix", "old:"}, 0, "imported 1 key\n")
	if got := mustSend(target, request{"GET", "old:elsewhere"})[0].Text; got != "1" {
		t.Errorf("got %q under the prefix, want 1", got)
	}
}

func TestImportSkipsKeysAboveTheLimitWithoutReadingThem(t *testing.T) {
	t.Parallel()
	const limit = 1 << 20
	nodes := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--max-value", "1MiB"}})
	nodes.Start()
	valkey, n := startValkey(t), nodes.Node(0)
	source, target := connect(t, valkey), connect(t, n.Addr())
	fitting := strings.Repeat("x", limit)
	mustSend(source, request{"SETRANGE", "string", "30000000", "x"}, request{"HSET", "hash", "a", strings.Repeat("x", 8*limit)},
		request{"SADD", "fits", fitting}, request{"SADD", "exceeds", fitting + "x"}, request{"SET", strings.Repeat("k", 70_000), "v"})
	mustSend(target, request{"SET", "exceeds", "old"})
	url := "redis://" + valkey
	expectImport(t, n, []string{url}, 1, "imported 1 key\n", "4 keys could not be imported", "the key is longer than",
		`skipped "string": the string (bytes: 30000001) exceeds the nodes' --max-value`, `skipped "hash"`, `skipped "exceeds"`)
	expectSameKeys(t, source, target, "fits")
	if got := mustSend(target, request{"GET", "exceeds"})[0].Text; got != "old" {
		t.Errorf("a skipped key has changed to %.20q", got)
	}
	if stats := mustSend(source, request{"INFO", "commandstats"})[0].Text; strings.Contains(stats, "cmdstat_get:") || strings.Contains(stats, "cmdstat_hgetall:") {
		t.Errorf("the import requested a huge value:\n%s", stats)
	}
	expectImport(t, n, []string{url, "--skip-invalid"}, 0, "skipped 4 keys that could not be imported")
}

// writeCertificate writes a self-signed certificate for 127.0.0.1 and its key into one file.
func writeCertificate(t *testing.T) (path string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	cluster.Must(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true,
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	cluster.Must(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	cluster.Must(t, err)
	path = filepath.Join(t.TempDir(), "tls.pem")
	text := slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))
	cluster.Must(t, os.WriteFile(path, text, 0o600))
	return path
}

func TestImportAuthenticatesWithoutPrintingThePassword(t *testing.T) {
	t.Parallel()
	valkey, secure, n := startValkey(t), cluster.FreeAddress(t), cluster.Start(t, 1).Node(0)
	_, tlsPort, _ := net.SplitHostPort(secure) // the address is valid
	file := writeCertificate(t)
	mustSend(connect(t, valkey), request{"HSET", "app:1", "a", "1"}, request{"SET", "other", "1"},
		request{"ACL", "SETUSER", "reader", "on", ">hunter3", "~app:*", "+@read"},
		request{"CONFIG", "SET", "tls-cert-file", file, "tls-key-file", file, "tls-ca-cert-file", file},
		request{"CONFIG", "SET", "tls-port", tlsPort}, request{"CONFIG", "SET", "requirepass", "hunter2@/#"})
	const password = ":hunter2%40%2F%23@"
	for _, row := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"redis://" + password + valkey}, 0, "imported 2 keys"},
		{[]string{"redis://default:hunter2@/#@" + valkey + "/0"}, 0, "imported 2 keys"},
		{[]string{"redis://reader:hunter3@" + valkey}, 1, `skipped "other": the source replied: NOPERM`},
		{[]string{"redis://reader:hunter3@" + valkey, "--skip-invalid"}, 0, "imported 1 key"},
		{[]string{"redis://" + valkey}, 1, "put the password in the URL"},
		{[]string{"redis://:hunter4@" + valkey}, 1, "the server rejected the credentials"},
		{[]string{"redis://" + password + valkey + "/99"}, 1, "DB index is out of range"},
		{[]string{"redis://" + password + secure}, 1, "use rediss://"},
		{[]string{"rediss://" + password + secure}, 1, "--source-cacert"},
		{[]string{"rediss://" + password + secure, "--source-cacert", file}, 1, "--source-cert"},
		{[]string{"rediss://" + password + secure, "--source-cacert", file, "--source-cert", file}, 0, "imported 2 keys"},
		{[]string{"reds://" + password + valkey}, 2, "must start with redis://"},
		{[]string{"keys.json", "redis://" + password + valkey}, 2, "one FILE or URL"},
	} {
		if out := expectImport(t, n, row.args, row.code, row.want); strings.Contains(out, "hunter") {
			t.Errorf("import %q printed the password:\n%s", row.args, out)
		}
	}
	if out, err := n.Exec("env", "REDISCLI_AUTH=hunter2@/#", cluster.Binary(t), "import", "redis://"+valkey); err != nil {
		t.Errorf("with REDISCLI_AUTH: %v\n%s", err, out)
	}
}

func TestImportFailsOverWhenItsNodeIsKilled(t *testing.T) {
	t.Parallel()
	const keys = 3000
	valkey, c := startValkey(t), cluster.Start(t, 3)
	var writes []request
	for i := range keys {
		writes = append(writes, request{"RPUSH", fmt.Sprint("list:", i), "a", "b"})
	}
	source, target := connect(t, valkey), connect(t, c.Node(1).Addr())
	mustSend(source, writes...)
	done := make(chan error, 1)
	binary := cluster.Binary(t)
	go func() {
		_, err := c.Node(1).Exec(binary, "import", "redis://"+valkey, "--server", c.Node(0).Addr()+","+c.Node(1).Addr())
		done <- err
	}()
	c.Await(time.Minute, "the import to start", func() error {
		if got := target.send([]request{{"DBSIZE"}})[0]; got.Text == "0" {
			return errors.New("no key yet")
		}
		return nil
	})
	c.Node(0).Kill()
	cluster.Must(t, <-done)
	for i := range writes {
		writes[i] = request{"LLEN", writes[i][1]}
	}
	for i, length := range mustSend(target, writes...) {
		if length.Text != "2" {
			t.Fatalf("list:%d has %s elements, want 2", i, length)
		}
	}
}

// awaitInfo waits until the reply to a request contains want.
func awaitInfo(t *testing.T, c *connection, r request, want string) {
	t.Helper()
	cluster.Await(t, time.Minute, want, func() error {
		if got := mustSend(c, r)[0].Text; !strings.Contains(got, want) {
			return errors.New(got)
		}
		return nil
	})
}

func TestImportFromAReplicaOrASentinel(t *testing.T) {
	t.Parallel()
	n := cluster.Start(t, 1).Node(0)
	primary, replica := startValkey(t, "--repl-diskless-sync-delay", "0"), startValkey(t)
	mustSend(connect(t, primary), request{"SET", "a", "1"})
	c := connect(t, replica)
	replicate := func(address string) {
		host, port, _ := net.SplitHostPort(address) // the address is valid
		mustSend(c, request{"REPLICAOF", host, port})
	}
	url := []string{"redis://" + replica}
	unused := cluster.FreeAddress(t)
	replicate(unused)
	expectImport(t, n, url, 1, "it is a replica that has not synchronized with its primary at "+unused)
	replicate(primary)
	awaitInfo(t, c, request{"INFO"}, "master_link_status:up")
	expectImport(t, n, url, 0, "imported 1 key")

	file := filepath.Join(t.TempDir(), "sentinel.conf")
	cluster.Must(t, os.WriteFile(file, []byte("sentinel monitor shop "+strings.Replace(primary, ":", " ", 1)+" 2\n"), 0o600))
	sentinel := startValkey(t, file, "--sentinel")
	for _, database := range []string{"", "/1"} {
		expectImport(t, n, []string{"redis://" + sentinel + database}, 1, "it is a Sentinel", "shop at "+primary)
	}

	mustSend(connect(t, primary), request{"CONFIG", "SET", "requirepass", "changed"}, request{"CLIENT", "KILL", "TYPE", "replica"})
	awaitInfo(t, c, request{"INFO"}, "master_link_status:down")
	expectImport(t, n, url, 1, "lost its primary at "+primary, "nothing was written")
	expectImport(t, n, append(url, "--skip-invalid"), 0, "lost its primary at "+primary, "imported 1 key")
}

func TestImportFromAReplicaInARedisCluster(t *testing.T) {
	t.Parallel()
	n := cluster.Start(t, 1).Node(0)
	start := func() (address, busPort string) {
		_, busPort, _ = net.SplitHostPort(cluster.FreeAddress(t)) // the address is valid
		return startValkey(t, "--cluster-enabled", "yes", "--cluster-port", busPort, "--repl-diskless-sync-delay", "0"), busPort
	}
	primary, busPort := start()
	replica, _ := start()
	source, c := connect(t, primary), connect(t, replica)
	id := mustSend(source, request{"CLUSTER", "MYID"}, request{"CLUSTER", "ADDSLOTSRANGE", "0", "16383"})[0].Text
	host, port, _ := net.SplitHostPort(primary) // the address is valid
	mustSend(c, request{"CLUSTER", "MEET", host, port, busPort})
	awaitInfo(t, source, request{"CLUSTER", "INFO"}, "cluster_state:ok")
	mustSend(source, request{"SET", "a", "1", "EX", "3600"}, request{"HSET", "b", "c", "2"})
	awaitInfo(t, c, request{"CLUSTER", "NODES"}, id)
	mustSend(c, request{"CLUSTER", "REPLICATE", id})
	awaitInfo(t, c, request{"INFO"}, "master_link_status:up")
	awaitInfo(t, c, request{"CLUSTER", "INFO"}, "cluster_state:ok")
	expectImport(t, n, []string{"redis://" + replica}, 0, "one node of a Redis Cluster", "imported 2 keys")
	expectSameKeys(t, source, connect(t, n.Addr()), "a", "b")
}

func TestAnImportFailsOnlyForLossesInSelectedKeys(t *testing.T) {
	t.Parallel()
	valkey, n := startValkey(t), cluster.Start(t, 1).Node(0)
	source := openDatabase(t, valkey, "1")
	large := request{"HSET", "large"}
	for i := range 3000 {
		large = append(large, strconv.Itoa(i), "v")
	}
	mustSend(source, large, slices.Concat(request{"HSET", "plain"}, large[2:]), request{"HSET", "codes", "ann", "1", "bob", "2"},
		request{"HEXPIRE", "codes", "600", "FIELDS", "1", "bob"}, request{"HEXPIRE", "large", "600", "FIELDS", "1", "1234"},
		request{"ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@read", "+select"})
	for i, from := range []string{saveDump(source), "redis://" + valkey + "/1", "redis://reader:secret@" + valkey + "/1"} {
		args := func(flags ...string) []string {
			return append([]string{from, "--db", fmt.Sprint(i + 1)}, flags...)
		}
		out := expectImport(t, n, args(), 1, `"codes"`, `"large"`, "it has TTLs on fields", "2 keys ")
		expectKeyCount(t, openDatabase(t, n.Addr(), fmt.Sprint(i+1)), min(i, 1)) // a file writes nothing
		if strings.Contains(out, `"plain"`) {
			t.Errorf("a hash without TTLs was reported:\n%s", out)
		}
		expectImport(t, n, args("--match", "plain"), 0, "imported 1 key")
		expectImport(t, n, args("--skip-invalid"), 0, "imported 3 keys", `"codes" is copied without its TTLs`)
		expectSameDatabase(t, source, openDatabase(t, n.Addr(), fmt.Sprint(i+1)))
	}
}
