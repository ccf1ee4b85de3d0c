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

	"github.com/protocol7/snakes/test/support/cluster"
)

// reaction writes the value of a key to a file of its name, and removes the file if there is no
// value. In the directory $0, it reports if it runs twice at a time for a key, and logs the
// versions.
const reaction = `mkdir "$0/busy.$SNAKES_WATCH_KEY" || touch "$0/twice"
if [ $SNAKES_WATCH_EVENT = put ]; then
  echo "$SNAKES_WATCH_KEY $SNAKES_WATCH_ETAG" >> "$0/versions"
  cat > $SNAKES_WATCH_KEY
else
  rm -f $SNAKES_WATCH_KEY
fi
rmdir "$0/busy.$SNAKES_WATCH_KEY"`

// TestCommandFollowsKeysThroughTheLossOfNodes runs a command for each change of many keys while
// nodes are killed one after another, and with them the one that is watched. At the end the command
// has had the current state of each key. It got no version twice, and never ran twice at a time for
// a key.
func TestCommandFollowsKeysThroughTheLossOfNodes(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	var servers []string
	for _, n := range c.Nodes() {
		servers = append(servers, n.Addr())
	}
	const keys = 20
	key := func(i int) string { return fmt.Sprintf("site%d", i) }
	want := make(map[string]string)
	for i := range keys / 2 {
		must(t, c.Node(0).Put(key(i), "old").Expect(201))
		want[key(i)] = "old"
	}
	files, log := t.TempDir(), t.TempDir()
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	must(t, err)
	watch := exec.Command(cluster.Binary(t), "watch", "--server", strings.Join(servers, ","), "site", "--parallel", "4", "--", "sh", "-c", "cd "+files+"\n"+reaction, log)
	watch.Stdout, watch.Stderr = output, output
	must(t, watch.Start())
	t.Cleanup(func() {
		_ = watch.Process.Kill() // it watches until then
		_ = watch.Wait()
		if t.Failed() {
			t.Logf("the command says:\n%s", readFile(t, output.Name()))
		}
		_ = output.Close() // only read from now on
	})
	hasFiles := func() error {
		entries, err := os.ReadDir(files)
		if err != nil {
			return err
		}
		for _, file := range entries {
			if want[file.Name()] == "" {
				return fmt.Errorf("there is a file %s", file.Name())
			}
		}
		for name, value := range want {
			if text, err := os.ReadFile(filepath.Join(files, name)); err != nil || string(text) != value {
				return fmt.Errorf("file %s has %q, %w; want %q", name, text, err, value)
			}
		}
		return nil
	}
	c.Await(time.Minute, "a file for each key", hasFiles)
	for round, victim := range c.Nodes() {
		writer, value := others(c, victim)[0], fmt.Sprint("new", round)
		for i := range keys {
			if i == keys/2 {
				victim.Kill()
			}
			if i%5 == round {
				must(t, writer.Delete(key(i)).Expect(204))
				delete(want, key(i))
				continue
			}
			must(t, writer.Put(key(i), value).Expect(201))
			want[key(i)] = value
		}
		c.Await(time.Minute, "the current state in files", hasFiles)
		victim.Start()
		c.AwaitMembers(time.Minute)
	}
	if _, err := os.Stat(filepath.Join(log, "twice")); err == nil {
		t.Error("the command ran twice at a time for a key")
	}
	versions, err := os.ReadFile(filepath.Join(log, "versions"))
	must(t, err)
	seen := make(map[string]bool)
	for line := range strings.Lines(string(versions)) {
		if seen[line] {
			t.Errorf("the command got this version twice: %s", line)
		}
		seen[line] = true
	}
}

// The command of --all follows the keys through the loss of each node, and does not run with the
// state of a node that has no majority.
func TestWatchAllRunsOnlyWithAMajority(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	dir := t.TempDir()
	output, err := os.Create(filepath.Join(dir, "output"))
	must(t, err)
	servers := c.Node(0).Addr() + "," + c.Node(1).Addr() + "," + c.Node(2).Addr()
	watch := exec.Command(cluster.Binary(t), "watch", "--server", servers, "app/", "--all", "--", "sh", "-c", "cat > new && mv new input")
	watch.Dir, watch.Stdout, watch.Stderr = dir, output, output
	must(t, watch.Start())
	t.Cleanup(func() {
		_ = watch.Process.Kill() // it watches until then
		_ = watch.Wait()
		t.Logf("the watch has printed:\n%s", readFile(t, output.Name()))
		_ = output.Close() // nothing writes to it any more
	})
	hasInput := func(want string) func() error {
		return func() error {
			if got, err := os.ReadFile(filepath.Join(dir, "input")); err != nil || string(got) != want {
				return fmt.Errorf("got %q, %v, want %q", got, err, want)
			}
			return nil
		}
	}
	c.Await(time.Minute, "a run for the empty prefix", hasInput(""))
	var export string
	for round, victim := range c.Nodes() {
		writer := others(c, victim)[0]
		must(t, writer.Put(fmt.Sprint("app/", round), "new").Expect(201))
		victim.Kill()
		must(t, writer.Delete(fmt.Sprint("app/", round-1)).Expect(204))
		export = writer.MustSnakes(t, "export", "app/")
		c.Await(time.Minute, "a run with the current keys", hasInput(export))
		victim.Start()
		c.AwaitMembers(time.Minute)
	}

	c.Node(1).Kill()
	c.Node(2).Kill()
	before := len(readFile(t, output.Name()))
	must(t, c.Node(0).Retry("PUT", "/app/minority?w=1", "new").Expect(201))
	c.Await(time.Minute, "a report", func() error {
		if got := readFile(t, output.Name())[before:]; !strings.Contains(got, "snakes: ") {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
	c.Throughout(2*time.Second, "no run", hasInput(export))
	c.Node(1).Start()
	c.Node(2).Start()
	c.AwaitMembers(time.Minute)
	c.AwaitConverged(time.Minute)
	c.Await(time.Minute, "a run after the outage", hasInput(c.Node(0).MustSnakes(t, "export", "app/")))
}
