package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// defaultNode is a node without flags for keys or databases.
type defaultNode struct {
	t      *testing.T
	server string
	flags  []string // of each command
}

func startDefaultNode(t *testing.T, cfg node.Config, flags ...string) defaultNode {
	cfg.Data = t.TempDir()
	cfg.Name = "a"
	cfg.MaxValue = 64 << 10
	n := defaultNode{t, startNode(t, cfg), flags}
	n.run("", "status --wait ready")
	return n
}

// run returns the output of a command that must succeed.
func (n defaultNode) run(stdin, command string) string {
	n.t.Helper()
	args := slices.Concat(strings.Fields(command), []string{"--server", n.server}, n.flags)
	got := runHere(n.t.Context(), strings.NewReader(stdin), args...)
	if got.code != 0 {
		n.t.Fatalf("%s: got code %d and %s", command, got.code, got.stderr)
	}
	return got.stdout
}

func (n defaultNode) redis(database int, args ...any) {
	n.t.Helper()
	options := &goredis.Options{Addr: strings.TrimPrefix(n.server, "http://"), DB: database, ReadTimeout: time.Minute}
	c := goredis.NewClient(options)
	defer c.Close()
	cluster.Must(n.t, c.Do(n.t.Context(), args...).Err())
}

func (n defaultNode) wantDatabases(want ...int) {
	n.t.Helper()
	c, err := client.New(client.Config{Servers: []string{n.server}})
	cluster.Must(n.t, err)
	members, err := c.Members(n.t.Context())
	cluster.Must(n.t, err)
	if !slices.Equal(members.AtomicDatabases, want) {
		n.t.Errorf("got the databases %v, want %v", members.AtomicDatabases, want)
	}
}

func TestExportImportsIntoANewClusterWithoutFlags(t *testing.T) {
	t.Parallel()
	source := startDefaultNode(t, node.Config{})
	source.run("", "put app/db-host plain")
	source.run("", "put 2024/report plain")
	source.redis(0, "set", "user:1", "ann")
	source.redis(20, "set", "user:1", "bob")
	source.redis(21, "set", strings.Repeat("é", 200), "long")
	for _, format := range []string{"csv", "etcd", "consul", "tree"} {
		target := startDefaultNode(t, node.Config{})
		file := source.run("", "export --format "+format)
		target.run(file, "import - --format "+format)
		if got := target.run("", "export --format "+format); got != file {
			t.Errorf("%s: got %s, want %s", format, got, file)
		}
		target.wantDatabases(0, 21) // the file does not show that 20 is a database
	}

	source.redis(2, "xadd", "events:1", "1-1", "field", "value")
	source.redis(22, "xadd", "events:1", "1-1", "field", "value")
	source.redis(23, "hset", "user:1", "name", "ann")
	for i := range 40 { // the list exceeds --max-value, and is spooled
		source.redis(24, "rpush", "jobs", fmt.Sprint(i, strings.Repeat("v", 60<<10)))
	}
	file := source.run("", "export")
	target := startDefaultNode(t, node.Config{})
	target.run(file, "import - --dry-run")
	target.wantDatabases()
	for range 2 {
		target.run(file, "import -")
		target.wantDatabases(0, 2, 20, 21, 22, 23, 24)
	}
	if got := target.run("", "export"); got != file {
		t.Errorf("got the export %.2000s, want %.2000s", got, file)
	}

	unmarked := strings.ReplaceAll(file, `"in_database":true,`, "") // as release 1.14.0 writes it
	target = startDefaultNode(t, node.Config{})
	target.run(unmarked, "import -")
	target.wantDatabases(0, 2, 21, 22, 24)
}

func TestImportConvertsNoPlainKeys(t *testing.T) {
	t.Parallel()
	n := startDefaultNode(t, node.Config{})
	n.run("", "put 20/report plain")
	n.run(`{"key":"20/a","in_database":true,"value":"v"}`, "import -")
	const stream = `{"key":"20/s","type":"application/json; redis=stream","value":"{\"entries\":[]}"}`
	for file, want := range map[string]string{
		stream: "run 'snakes --server " + n.server + " db create 20' first",
		`{"key":"21/a","in_database":"maybe","value":"v"}`: "expected true or false for in_database",
	} {
		got := runHere(t.Context(), strings.NewReader(file), "import", "-", "--server", n.server)
		if got.code != 1 || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: got %+v, want %q", file, got, want)
		}
	}
	n.wantDatabases()
}

func TestImportCreatesDatabasesWithAWriteToken(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	secret, tokens, own := filepath.Join(dir, "secret"), filepath.Join(dir, "tokens"), filepath.Join(dir, "own")
	if got := runHere(t.Context(), nil, "secret", secret, "--tokens", tokens); got.code != 0 {
		t.Fatalf("got %+v", got)
	}
	admin := startDefaultNode(t, node.Config{SecretFile: secret, TokenFile: tokens}, "--token-file", tokens)
	cluster.Must(t, os.WriteFile(own, []byte(admin.run("", "token create app --role write")), 0o600))
	writer := defaultNode{t, admin.server, []string{"--token-file", own}}
	writer.run(`{"key":"20/a","in_database":true,"value":"v"}`, "import -")
	if got := admin.run("", "db check 20"); !strings.Contains(got, "has 1 key") {
		t.Errorf("got %q, want a database with the key", got)
	}
}
