//go:build e2e

package test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// operator runs the commands that messages suggest. The default server of its shell belongs to another cluster,
// whose keys must not change.
type operator struct {
	*cluster.Cluster
	t *testing.T
	// node has the key "key" in the databases 0 to 2, with the value "current". The file FILE is its backup from
	// when that value was "saved".
	node      *cluster.Node
	bystander *cluster.Node
	dir       string
}

func newOperator(t *testing.T) *operator {
	cluster.NeedPrograms(t, "redis-cli")
	o := &operator{Cluster: cluster.Start(t, 1), t: t, bystander: cluster.Start(t, 1).Node(0), dir: t.TempDir()}
	o.node = o.Node(0)
	o.fill(o.bystander, "bystander")
	o.fill(o.node, "saved")
	o.mustRun("snakes backup FILE --server " + o.node.Addr())
	o.fill(o.node, "current")
	before := o.mustRun("snakes export")
	t.Cleanup(func() {
		if after, _ := o.run("snakes export"); after != before {
			t.Errorf("the cluster of the default server has changed from\n%s\nto\n%s", before, after)
		}
	})
	return o
}

func (o *operator) fill(n *cluster.Node, value string) {
	for db := range 3 {
		must(o.t, n.Retry("PUT", fmt.Sprintf("/%d/key", db), value).Expect(201))
	}
}

// run runs a line in a shell, and returns its output.
func (o *operator) run(line string) (string, error) {
	cmd := exec.Command("sh", "-c", `snakes() { "$PROGRAM" "$@"; }; `+line)
	cmd.Dir = o.dir
	cmd.Env = append(os.Environ(), "PROGRAM="+cluster.Binary(o.t), "SNAKES_SERVER="+o.bystander.Addr())
	output, err := cmd.CombinedOutput()
	return string(output), err
}

func (o *operator) mustRun(line string) string {
	o.t.Helper()
	output, err := o.run(line)
	if err != nil {
		o.t.Fatalf("%s: %v: %s", line, err, output)
	}
	return output
}

// findAdvice repeats a command against the node until its output suggests a command with the given words. It
// returns that command, which ends at a quote or at the end of a line or sentence.
func (o *operator) findAdvice(command, words string) (advice string) {
	o.t.Helper()
	o.Await(time.Minute, "advice with "+words, func() error {
		output, _ := o.run("snakes " + command + " --server " + o.node.Addr()) // most advice is part of an error
		if advice = findCommand(output, words); advice == "" {
			return fmt.Errorf("got %s", output)
		}
		return nil
	})
	return advice
}

func findCommand(message, words string) string {
	command := regexp.MustCompile(`snakes (--server \S+ )?` + words + `[^'"\n]*`).FindString(message)
	command, _, _ = strings.Cut(command, ". ")
	return command
}

// wantValues checks the values of "key" in the databases 0 to 2. "-" is a missing key.
func (o *operator) wantValues(n *cluster.Node, values ...string) {
	o.t.Helper()
	for db, value := range values {
		got := n.Retry("GET", fmt.Sprintf("/%d/key", db), "")
		if value == "-" {
			must(o.t, got.Expect(404))
		} else {
			must(o.t, got.Expect(200, value))
		}
	}
}

// failToJoin restarts a single node with --join, and returns its advice. The node then runs without --join again.
func (o *operator) failToJoin(stray *cluster.Node) (advice string) {
	stray.Stop()
	stray.Start("--join", o.node.Addr())
	o.Await(time.Minute, "the advice", func() error {
		if advice = stray.Get("-/ready").Body; !strings.Contains(advice, "would drop") {
			return fmt.Errorf("got %s", advice)
		}
		return nil
	})
	stray.Restart()
	awaitReady(o.t, stray, time.Minute)
	return advice
}

func (o *operator) joinWithExport(stray *cluster.Node, advice string) {
	o.mustRun(findCommand(advice, "export"))
	stray.Stop()
	stray.Wipe()
	stray.Start("--join", o.node.Addr())
	o.AwaitMembers(time.Minute)
	o.mustRun(findCommand(advice, "import"))
}

// startWithSharedDatabase0 adds a single node whose key "old" an earlier release has written.
func (o *operator) startWithSharedDatabase0(args ...string) *cluster.Node {
	n := o.AddNode()
	n.Start()
	must(o.t, n.Retry("PUT", "/old", "value").Expect(201))
	n.Stop()
	must(o.t, os.Remove(filepath.Join(n.Data, "state", "pristine")))
	n.Start(args...)
	awaitReady(o.t, n, time.Minute)
	return n
}

func TestAdviceForASharedDatabase0KeepsAllKeys(t *testing.T) {
	t.Parallel()
	t.Run("copy and join", func(t *testing.T) {
		t.Parallel()
		o := newOperator(t)
		stray := o.startWithSharedDatabase0()
		advice := o.failToJoin(stray)
		o.mustRun(findCommand(advice, "db create"))
		o.joinWithExport(stray, advice)
		must(t, o.node.Get("0/old").Expect(200, "value"))
		o.wantValues(stray, "current", "current", "current")
	})
	t.Run("merge", func(t *testing.T) {
		t.Parallel()
		o := newOperator(t)
		stray := o.startWithSharedDatabase0()
		o.mustRun(strings.Replace(findCommand(o.failToJoin(stray), "db create"), "--copy", "--yes", 1))
		stray.Stop()
		stray.Start("--join", o.node.Addr())
		o.Await(time.Minute, "the merge", func() error { return o.node.Get("old").Expect(200, "value") })
		o.wantValues(stray, "current", "current", "current")
	})
	t.Run("status", func(t *testing.T) {
		t.Parallel()
		o := newOperator(t)
		o.node = o.startWithSharedDatabase0("--atomic-db", "0")
		o.mustRun(o.findAdvice("status", "db create 0 --yes"))
		must(t, o.node.Get("old").Expect(200, "value"))
		o.mustRun("snakes db check 0 --server " + o.node.Addr())
	})
}

func TestConversionRecipeFlushesNothingWithoutABackup(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	_, recipe, _ := strings.Cut(readFile(t, "../CHANGELOG.md"), "### Converting on")
	recipe = strings.ReplaceAll(strings.Split(recipe, "```")[1], "-p 9000", fmt.Sprint("-p ", o.node.Port))
	recipe = "export SNAKES_SERVER=" + o.node.Addr() + recipe
	o.mustRun(recipe)
	o.wantValues(o.node, "current", "current", "current")
	o.fill(o.node, "newer")
	if output, err := o.run(recipe); err == nil { // the file exists now
		t.Errorf("the second backup has succeeded: %s", output)
	}
	o.wantValues(o.node, "newer", "newer", "newer")
}

func TestAdviceForANodeThatCannotJoinKeepsAllKeys(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	stray := o.AddNode()
	stray.Start()
	redis := func(n *cluster.Node, command string) string {
		return strings.TrimSpace(o.mustRun("redis-cli -u redis://" + n.Addr() + " " + command))
	}
	must(t, stray.Retry("PUT", "/0/key", "stray").Expect(201))
	redis(stray, "rpush queue:mail first second")
	redis(stray, "-n 20 set session:1 cart ex 3600")
	advice := o.failToJoin(stray)
	if i := strings.Index(advice, "not needed"); i < 0 || i > strings.Index(advice, "snakes export") {
		t.Errorf("the advice does not start with the case that the data is not needed: %s", advice)
	}
	o.joinWithExport(stray, advice)
	o.wantValues(stray, "current", "current", "current")
	if got := redis(o.node, "lrange queue:mail 0 -1") + " " + redis(o.node, "-n 20 get session:1"); got != "first\nsecond cart" {
		t.Errorf("got %q, want the keys of the node that has joined", got)
	}
}

func TestAdviceForOtherDatabasesCopiesToTheirOwnNumbers(t *testing.T) {
	t.Parallel()
	advice := regexp.MustCompile(`database (\d) is not copied.*repeat the command with (/\d) in the URL and (--db \d)`)
	for _, verb := range []string{"import", "export"} {
		t.Run(verb, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t)
			target := cluster.Start(t, 1).Node(0)
			for db := range 3 {
				must(t, o.node.Put(fmt.Sprintf("%d/key", db), fmt.Sprint("from", db)).Expect(201))
			}
			// Both commands copy database 0 to database 1.
			command := fmt.Sprintf("snakes import --server %s --db 1 redis://%s/0", target.Addr(), o.node.Addr())
			if verb == "export" {
				command = fmt.Sprintf("snakes export --server %s --db 0 redis://%s/1", o.node.Addr(), target.Addr())
			}
			for _, found := range advice.FindAllStringSubmatch(o.mustRun(command), -1) {
				o.mustRun(command[:len(command)-2] + found[2] + " " + found[3])
			}
			o.wantValues(target, "-", "from0", "from2")
		})
	}
}

func TestAdviceForASuspectDatabaseChangesOnlyThatDatabase(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	makeSuspect := func() {
		server := " --server " + o.node.Addr()
		o.mustRun("snakes backup local -r 1 --db 1 --yes" + server + " && snakes restore local --replace" + server)
	}
	for _, command := range []string{"status", "db check 1"} {
		makeSuspect()
		o.mustRun(o.findAdvice(command, "db accept"))
		o.wantValues(o.node, "current", "current", "current")
		o.mustRun("snakes status --server " + o.node.Addr())
	}
	makeSuspect()
	o.mustRun(o.findAdvice("status", "restore"))
	o.wantValues(o.node, "current", "saved", "current")
}

func TestAdviceForAnUnreadableDatabaseChangesOnlyThatDatabase(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ command, advice, want string }{
		{"status", "restore", "saved"},
		{"status", "db check", "current"},
		{"restore FILE --db 1", "db check", "current"},
	} {
		t.Run(row.command+" "+row.advice, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t)
			// A large value makes the database store its recent writes outside its metadata record.
			must(t, o.node.Put("1/large", strings.Repeat("x", 500_000)).Expect(201))
			o.Await(time.Minute, "the record of the key", func() error {
				o.node.Restart()
				if files, _ := filepath.Glob(filepath.Join(o.node.Data, "keys", "*", "*1,key*")); len(files) == 0 {
					return fmt.Errorf("it has no file")
				}
				return nil
			})
			o.node.Stop()
			files, err := filepath.Glob(filepath.Join(o.node.Data, "keys", "*", "*,db,1*"))
			if err != nil || len(files) != 1 {
				t.Fatalf("got the files %q, %v", files, err)
			}
			must(t, os.WriteFile(files[0], []byte("corrupt"), 0o600))
			o.node.Start()
			o.mustRun(o.findAdvice(row.command, row.advice))
			o.wantValues(o.node, "current", row.want, "current")
		})
	}
}

// interruptRestore leaves database 1 in the middle of a restore.
func (o *operator) interruptRestore() {
	t := o.t
	for i := range 20 {
		must(t, o.node.Put(fmt.Sprint("1/large", i), strings.Repeat("x", 500_000)).Expect(201))
	}
	o.mustRun("snakes backup large --db 1 --server " + o.node.Addr())
	backup := readFile(t, filepath.Join(o.dir, "large"))
	truncated := io.LimitReader(strings.NewReader(backup), int64(len(backup))-100)
	request, err := http.NewRequest("POST", "http://"+o.node.Addr()+"/-/restore?replace=1", truncated)
	must(t, err)
	must(t, o.node.Send(request).Expect(400))
}

func TestAdviceForAnInterruptedRestoreDropsOnlyItsDatabase(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.interruptRestore()
	o.mustRun(o.findAdvice("status", "db drop") + " --yes")
	o.wantValues(o.node, "current", "-", "current")
}

func TestAdviceOfARejectedRestoreNamesAllThatItDeletes(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	restore := "snakes restore FILE --server " + o.node.Addr()
	output, _ := o.run(restore)
	if !strings.Contains(output, "every other restored database") || !strings.Contains(output, "with --db NUMBER") {
		t.Errorf("got %s, want a warning of the other databases", output)
	}
	o.wantValues(o.node, "current", "current", "current")
	o.mustRun(restore + " --replace --db 0")
	o.wantValues(o.node, "saved", "current", "current")
}

func TestAdviceForAnExistingDatabase0DropsOnlyThatDatabase(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.mustRun(o.findAdvice("db create 0 --copy", "db drop") + " --yes")
	o.wantValues(o.node, "-", "current", "current")
}

func TestAdviceAfterDeletingAllKeysRestoresThem(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	n := cluster.Start(t, 1).Node(0)
	o.node = n
	must(t, n.Retry("PUT", "/plain", "saved").Expect(201))
	o.mustRun("snakes backup FILE --yes --server " + n.Addr())
	must(t, n.Delete("plain").Expect(204))
	o.mustRun(o.findAdvice("status", "restore") + " --yes")
	must(t, n.Get("plain").Expect(200, "saved"))
}

func TestAdviceForRedisFilesImportsIntoTheirNode(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	n := o.AddNode()
	must(t, os.MkdirAll(n.Data, 0o700))
	n.Start()
	n.Stop()
	// An RDB file of version 9 with one string in database 0, and no checksum.
	dump := "REDIS0009\xfe\x00\x00\x03key\x05redis\xff" + strings.Repeat("\x00", 8)
	must(t, os.WriteFile(filepath.Join(n.Data, "dump.rdb"), []byte(dump), 0o600))
	n.Start()
	awaitReady(t, n, time.Minute)
	o.mustRun(findCommand(n.Log(), "import"))
	o.wantValues(n, "redis")
}
