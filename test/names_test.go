package test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// The keys are written while a node that would reject them from clients is down. That node must
// have them once it is back, with its old disk or a new one. So must a cluster that restores their
// backup.
func TestKeysOfAllCharactersAreKeysLikeOthers(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3})
	first, plain := c.Node(0), c.Node(2)
	plain.Args = []string{"--keys", "plain"}
	c.Start()
	want := map[string]string{client.KeyOf("user", "Jörg/B.", "name"): "a slash of his own"}
	for _, key := range []string{"my-key", "user:1", "user/1", "user/ann@example.com", "2f1c8a0e-9f0b-4c9e-8a39-0e6f2f6c2d11", "user", "userann"} {
		want[key] = "value of " + key
	}
	put := func() {
		t.Helper()
		for key, value := range want {
			must(t, first.Put(key, value).Expect(201))
			must(t, first.Put("gone/"+key, value).Expect(201))
			must(t, c.Node(1).Delete("gone/"+key).Expect(204))
		}
	}
	has := func(n *cluster.Node) {
		t.Helper()
		for key, value := range want {
			must(t, n.Get(key+"?r=1").Expect(200, value))
		}
		under := slices.Collect(func(yield func(string) bool) {
			for key := range want {
				if strings.HasPrefix(key, "user/") && !yield(key) {
					return
				}
			}
		})
		slices.Sort(under)
		if got := strings.Fields(mustSnakes(t, n, "keys", "user/")); !slices.Equal(got, under) {
			t.Errorf("%s lists %q under user/, want %q", n, got, under)
		}
		if told := mustSnakes(t, n, "watch", "user/", "--from", "0", "--limit", fmt.Sprint(len(under))); strings.Count(told, "put user/") != len(under) {
			t.Errorf("%s tells who watches user/ %q", n, told)
		}
	}
	put()
	has(plain)
	for _, r := range []cluster.Response{plain.Put("new-key", "x"), plain.Delete("new-key"), plain.Get("gone/my-key")} {
		_, err := r.ExpectProblem(400, "bad-key")
		must(t, err)
	}

	plain.Kill()
	for key := range want {
		want[key] += ", changed"
	}
	put()
	plain.Start()
	c.AwaitConverged(time.Minute)
	has(plain)

	plain.Kill()
	plain.Wipe()
	plain.Start("--join", first.Addr())
	c.AwaitConverged(time.Minute)
	awaitReady(t, plain, time.Minute) // watches and backups need readiness, which comes later
	has(plain)

	file := filepath.Join(t.TempDir(), "all.backup")
	mustSnakes(t, plain, "backup", file)
	other := cluster.Start(t, 1)
	mustSnakes(t, other.Node(0), "restore", file)
	has(other.Node(0))

	c.Await(time.Minute, "a file that is called like its key", func() error {
		found, err := filepath.Glob(filepath.Join(first.Data, "keys", "*", ",user,ann@example.com"))
		if err != nil || len(found) != 1 {
			return fmt.Errorf("found %q, %w", found, err)
		}
		if text, err := os.ReadFile(found[0]); err != nil || !strings.HasSuffix(string(text), "\n"+want["user/ann@example.com"]) {
			return fmt.Errorf("got %q, %w", text, err)
		}
		return nil
	})
}

// Kubernetes gives pods names of up to 253 characters, which differ at the end.
func TestNodesWithLongNamesHaveShortOnesOfTheirOwn(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 2, Unnamed: true})
	const set = "sessions-of-the-shop-in-the-north.release-2026-blue.with-a-name-that-says-all"
	for i, n := range c.Nodes() {
		n.Args = []string{"--name", fmt.Sprintf("%s-%d", set, i)}
	}
	c.Start()
	m, err := c.Node(0).Members()
	must(t, err)
	for i, n := range c.Nodes() {
		member, _ := m.Find(n)
		if name := member.Name; len(name) > 63 || !strings.HasPrefix(name, set[:30]) || !strings.HasSuffix(name, fmt.Sprintf("-all-%d", i)) {
			t.Errorf("node %d is called %q, want at most 63 characters that tell which one it is", i, name)
		}
	}
}

func TestTwinOfALiveNodeExits(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	n := c.Node(1)
	must(t, n.Put("foo", "bar").Expect(201))
	n.Kill()
	data := n.CopyData()
	n.Start()
	c.AwaitConverged(time.Minute)
	twin := c.AddNode()
	twin.Name = n.Name
	twin.RestoreData(data)
	twin.Launch()
	if got := twin.AwaitExit(time.Minute); got != 1 {
		t.Errorf("exit code %d of a second process with the same node id, want 1", got)
	}
	if advice := fmt.Sprintf("mv %s %[1]s.copy", twin.Data); !strings.Contains(twin.Log(), advice) {
		t.Errorf("it does not say %q:\n%s", advice, twin.Log())
	}
	c.AwaitMembers(time.Minute, c.Node(0), n, c.Node(2))
	must(t, n.Get("foo").Expect(200, "bar"))
}
