//go:build e2e

package test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/cluster"
)

func wantText(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Fatalf("got %s, want %q", got, part)
		}
	}
}

// awaitText waits until read returns a text that contains part, and returns that text.
func awaitText(t *testing.T, part string, read func() string) (text string) {
	t.Helper()
	cluster.Await(t, time.Minute, part, func() error {
		if text = read(); !strings.Contains(text, part) {
			return fmt.Errorf("got %s", text)
		}
		return nil
	})
	return text
}

func moveDataAside(t *testing.T, n *cluster.Node) {
	must(t, os.Rename(n.Data, n.Data+".old"))
}

func TestAdviceOfAFailedCheckDeletesOnlyItsKeys(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	must(t, o.node.Put("snakescheckother", "kept").Expect(201))
	for _, n := range []*cluster.Node{o.node, o.bystander} {
		must(t, n.Put("snakescheckrunany0x0", "value").Expect(201))
	}
	// The file lists a write that the cluster lacks, so the check fails and keeps its keys.
	version := strings.Trim(o.node.Get("snakescheckrunany0x0").Header.Get("ETag"), `"`)
	ledger := "snakes check, format 1: snakescheckrun\nsnakescheckrunany0x1 " + version + "\n"
	must(t, os.WriteFile(filepath.Join(o.dir, "written"), []byte(ledger), 0o600))
	o.mustRun(o.findAdvice("check --resume written", "delete --prefix") + " --yes")
	must(t, o.node.Get("snakescheckrunany0x0").Expect(404))
	must(t, o.node.Get("snakescheckother").Expect(200, "kept"))
	must(t, o.bystander.Delete("snakescheckrunany0x0").Expect(204))
	o.wantValues(o.node, "current", "current", "current")
}

// startProtectedPair starts two separate single nodes that accept the same credentials.
func startProtectedPair(t *testing.T) (c *cluster.Cluster, first, second *cluster.Node) {
	c = cluster.New(t, cluster.Options{Nodes: 2, Protected: true})
	c.StartAll()
	for _, n := range c.Nodes() {
		awaitReady(t, n, time.Minute)
	}
	return c, c.Node(0), c.Node(1)
}

// runInShell runs a line in a shell whose default server is n, and returns its output.
func runInShell(t *testing.T, n *cluster.Node, line string) (string, error) {
	return n.Exec("sh", "-c", `PATH=$0:$PATH; `+line, filepath.Dir(cluster.Binary(t)))
}

func TestAdviceForATokenThatWasNotPrintedRevokesOnlyThatToken(t *testing.T) {
	t.Parallel()
	_, n, bystander := startProtectedPair(t)
	n.MustSnakes(t, "token", "create", "shop")
	before := n.MustSnakes(t, "token", "list", "--stored")
	output, _ := runInShell(t, bystander, "snakes token create shop --server https://"+n.Addr()+" 1</dev/null")
	wantText(t, output, "cannot be shown again")
	output, err := runInShell(t, bystander, findCommand(output, "token revoke"))
	must(t, err)
	wantText(t, output, "revoked shop")
	if after := n.MustSnakes(t, "token", "list", "--stored"); after != before {
		t.Errorf("got the tokens\n%s\nwant\n%s", after, before)
	}
}

func TestAdviceForStoredTokensThatBlockAJoinKeepsAllKeys(t *testing.T) {
	t.Parallel()
	c, kept, stray := startProtectedPair(t)
	must(t, kept.Retry("PUT", "/1/key", "current").Expect(201))
	must(t, stray.Retry("PUT", "/1/key", "stray").Expect(201))
	must(t, stray.Put("1/extra", "stray").Expect(201))
	stray.MustSnakes(t, "token", "create", "shop")
	stray.Stop()
	stray.Start("--join", kept.Addr())
	advice := awaitText(t, "stored tokens", func() string { return stray.Get("-/ready").Body })
	stray.Restart()
	awaitReady(t, stray, time.Minute)
	_, err := runInShell(t, kept, findCommand(advice, "export"))
	must(t, err)
	stray.Stop()
	moveDataAside(t, stray)
	stray.Start("--join", kept.Addr())
	c.AwaitMembers(time.Minute)
	_, err = runInShell(t, kept, findCommand(advice, "import"))
	must(t, err)
	stray.MustSnakes(t, "token", "create", "shop")
	must(t, stray.Get("1/key").Expect(200, "current"))
	must(t, kept.Get("1/extra").Expect(200, "stray"))
}

// addMembers grows the cluster of o.node by count nodes, and returns the last one.
func (o *operator) addMembers(count int) (last *cluster.Node) {
	for range count {
		last = o.AddNode()
		last.Start("--join", o.node.Addr())
	}
	o.AwaitMembers(time.Minute)
	return last
}

func TestAdviceForALostMemberForgetsOnlyThatMember(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	lost := o.addMembers(2)
	lost.Kill()
	o.AwaitState(time.Minute, "failed", lost)
	o.mustRun(o.findAdvice("status", "forget") + " --yes")
	o.AwaitMembers(time.Minute)
	o.wantValues(o.Node(1), "current", "current", "current")
}

func TestAdviceForABlockedCreationForgetsOnlyTheLostMember(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	lost := o.addMembers(2)
	lost.Kill()
	o.AwaitState(time.Minute, "failed", lost)
	o.mustRun(o.findAdvice("db create 20", "forget") + " --yes")
	o.AwaitMembers(time.Minute)
	o.mustRun("snakes db create 20 --server " + o.node.Addr())
	o.wantValues(o.Node(1), "current", "current", "current")
}

func TestAdviceForAnAppendOnlyFileImportsItsWrites(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "valkey-server", "redis-cli")
	dir := t.TempDir()
	runValkey := func(idle time.Duration, commands string) {
		server := exec.Command("valkey-server", "--port", "0", "--unixsocket", "socket", "--appendonly", "yes", "--save", "")
		server.Dir = dir
		must(t, server.Start())
		t.Cleanup(func() { _ = server.Process.Kill() }) // it has usually exited
		send := func(input string) string {
			client := exec.Command("redis-cli", "-s", "socket")
			client.Dir = dir
			client.Stdin = strings.NewReader(input)
			output, _ := client.CombinedOutput() // it fails until the server listens
			return string(output)
		}
		awaitText(t, "PONG", func() string { return send("PING\n") })
		time.Sleep(idle)
		send(commands)
		must(t, server.Wait())
	}
	runValkey(0, "SET key appended\nSHUTDOWN NOSAVE\n")
	n := cluster.New(t, cluster.Options{Nodes: 1}).Node(0)
	n.Launch("--redis-dir", dir)
	n.AwaitExit(time.Minute)
	wantText(t, n.Log(), "start Redis again without clients, with --appendonly yes and its other original settings, "+
		"and stop it a few seconds later with SHUTDOWN SAVE")
	runValkey(2*time.Second, "SHUTDOWN SAVE\n")
	n.Start("--redis-dir", dir)
	must(t, n.Retry("GET", "/0/key", "").Expect(200, "appended"))
}

func TestAdviceOfReadinessAcceptsTheLossOfItsNode(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.node.Stop()
	// A node that cannot read its record of earlier losses assumes a new loss.
	must(t, os.WriteFile(filepath.Join(o.node.Data, "state", "loss"), []byte("corrupt"), 0o600))
	o.node.Start()
	remarks := func() string { return o.node.Get("-/ready").Body }
	awaitReady(t, o.node, time.Minute)
	o.mustRun(findCommand(awaitText(t, "writes may be missing", remarks), "recover") + " --yes")
	o.Await(time.Minute, "the remark to disappear", func() error {
		if got := remarks(); strings.Contains(got, "writes may be missing") {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
	o.wantValues(o.node, "current", "current", "current")
}

func TestAdviceForTwoClustersKeepsTheValuesOfTheChosenOne(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.addMembers(1)
	other := []*cluster.Node{o.AddNode(), o.AddNode()}
	other[0].Start()
	other[1].Start("--join", other[0].Addr())
	o.AwaitMembers(time.Minute, other...)
	o.fill(other[0], "other")
	must(t, other[0].Put("1/extra", "other").Expect(201))
	other[1].Stop()
	other[1].Start("--join", o.node.Addr())
	advice := awaitText(t, "Two clusters", func() string { return fmt.Sprint(statusOf(t, o.node).Problems) })
	wantText(t, advice, "Export any keys", "directories aside", "--join and --join-only", "with --if-absent")
	o.mustRun("snakes export --server " + other[0].Addr() + " > other.json")
	for _, n := range other {
		n.Stop()
		moveDataAside(t, n)
	}
	for _, n := range other {
		n.Start("--join", o.node.Addr(), "--join-only")
	}
	o.AwaitMembers(time.Minute)
	o.mustRun("snakes import other.json --if-absent --server " + o.node.Addr())
	o.wantValues(other[0], "current", "current", "current")
	must(t, o.node.Get("1/extra").Expect(200, "other"))
}

// The command rejoins automatically, so only an application that embeds a node gets this advice.
func TestAdviceForARemovedNodeLetsItRejoin(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	removed := o.addMembers(1)
	members, err := removed.Members()
	must(t, err)
	o.mustRun("snakes leave --yes --server " + removed.Addr())
	removed.AwaitExit(time.Minute)
	_, err = node.Open(node.Config{Data: removed.Data, Name: removed.Name, Cluster: members.Cluster})
	wantText(t, fmt.Sprint(err), "move the data directory aside and start with --join")
	moveDataAside(t, removed)
	removed.Start("--join", o.node.Addr())
	o.AwaitMembers(time.Minute)
	o.wantValues(removed, "current", "current", "current")
}

func TestAdviceForPlainKeysThatBlockARestoreReplacesOnlyTheirDatabase(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.node = o.AddNode("--keys", "any")
	o.node.Start()
	o.fill(o.node, "plain")
	must(t, o.node.Put("1/extra", "plain").Expect(201))
	o.mustRun(o.findAdvice("restore FILE --db 1", "db create"))
	o.mustRun("snakes restore FILE --db 1 --replace --server " + o.node.Addr())
	o.wantValues(o.node, "plain", "saved", "plain")
	must(t, o.node.Get("1/extra").Expect(404))
}

// writeRedisDir returns a directory with an RDB file of version 9 that has these entries in database 0.
func writeRedisDir(t *testing.T, entries string) string {
	dir := t.TempDir()
	dump := "REDIS0009\xfe\x00" + entries + "\xff" + strings.Repeat("\x00", 8)
	must(t, os.WriteFile(filepath.Join(dir, "dump.rdb"), []byte(dump), 0o600))
	return dir
}

func TestAdviceForAnInterruptedImportCompletesIt(t *testing.T) {
	t.Parallel()
	n := cluster.New(t, cluster.Options{Nodes: 1}).Node(0)
	n.Start()
	must(t, n.Retry("PUT", "/0/partial", "value").Expect(201))
	n.Kill()
	// An import that is killed leaves the data of its temporary node in this subdirectory.
	moveDataAside(t, n)
	must(t, os.Mkdir(n.Data, 0o700))
	must(t, os.Rename(n.Data+".old", filepath.Join(n.Data, "import.partial")))
	n.Launch()
	n.AwaitExit(time.Minute)
	wantText(t, n.Log(), "start the node with --redis-dir again")
	n.Start("--redis-dir", writeRedisDir(t, "\x00\x03key\x05redis"))
	must(t, n.Retry("GET", "/0/key", "").Expect(200, "redis"))
	must(t, n.Get("0/partial").Expect(404))
}

func TestAdviceForAFailedImportCopiesTheValidKeys(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	n := o.AddNode()
	const size = 32 << 20 // exceeds the limit of a value
	tooLarge := "\x00\x05large\x80\x02\x00\x00\x00" + strings.Repeat("x", size)
	n.Launch("--redis-dir", writeRedisDir(t, "\x00\x03key\x05redis"+tooLarge))
	n.AwaitExit(time.Minute)
	advice := findCommand(n.Log(), "import --atomic --skip-invalid")
	wantText(t, advice, "--server ADDRESS")
	n.Start()
	awaitReady(t, n, time.Minute)
	o.mustRun(strings.Replace(advice, "ADDRESS", n.Addr(), 1))
	o.wantValues(n, "redis")
	must(t, n.Get("0/large").Expect(404))
}

func TestAdviceForADatabaseInTransitionDropsOnlyThatDatabase(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.interruptRestore()
	server := " --server " + o.node.Addr()
	output, _ := o.run("snakes db create 1" + server)
	wantText(t, output, `in the state "restoring"`, "drop it if its keys are not needed")
	o.mustRun("snakes db drop 1 --yes" + server)
	o.mustRun("snakes db create 1" + server)
	o.wantValues(o.node, "current", "-", "current")
}
