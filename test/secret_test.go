//go:build e2e

package test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

const (
	oldSecret = "what the cluster began with"
	newSecret = "what it is replaced by later"
)

// giveSecret gives the node its own secret file with these lines, for its next start.
func giveSecret(t *testing.T, n *cluster.Node, lines ...string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "secret.txt")
	writeSecrets(t, file, lines...)
	n.Args = append(n.Args, "--bind", n.Host, "--secret-file", file)
}

func writeSecrets(t *testing.T, file string, lines ...string) {
	t.Helper()
	must(t, os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
}

// replaceSecrets replaces the secret files of the nodes, one after the other.
func replaceSecrets(t *testing.T, nodes []*cluster.Node, lines ...string) {
	t.Helper()
	for _, n := range nodes {
		writeSecrets(t, n.Args[slices.Index(n.Args, "--secret-file")+1], lines...)
		reloadSecrets(t, n)
	}
}

// reloadSecrets makes the node reload its secret file, and waits until it has.
func reloadSecrets(t *testing.T, n *cluster.Node) {
	t.Helper()
	const word = "secret file loaded"
	before := strings.Count(n.Log(), word)
	n.HangUp()
	cluster.Await(t, time.Minute, fmt.Sprintf("%s has read its secrets", n), func() error {
		if strings.Count(n.Log(), word) == before {
			return errors.New("the log does not say so")
		}
		return nil
	})
}

// One node is down during the second of the three rotation steps, and returns with the file of the
// first. The cluster has five nodes, so that another may be briefly unresponsive on a busy machine.
func TestASecretIsReplacedUnderLoadAndWithANodeAway(t *testing.T) {
	// All nodes reconnect at each step, and the race detector makes TLS handshakes seven times
	// slower. With other clusters on the same two CPUs, the handshakes would time out.
	if !cluster.RaceEnabled() {
		t.Parallel()
	}
	c := cluster.New(t, cluster.Options{Nodes: 5})
	for _, n := range c.Nodes() {
		giveSecret(t, n, oldSecret)
	}
	c.Start()
	members, stay, away := c.Nodes(), c.Nodes()[:4], c.Node(4)
	users := newUsers(t, 20*time.Second)
	users.startPlain(stay...)
	replaceSecrets(t, c.Nodes(), oldSecret, newSecret)

	away.Stop()
	replaceSecrets(t, stay, newSecret, oldSecret)
	must(t, stay[0].Put("meanwhile", "written").Expect(201))
	away.Start()
	c.AwaitMembers(time.Minute)
	c.Await(time.Minute, "it has what it missed", func() error { return away.Get("meanwhile?r=1").Expect(200, "written") })
	c.Await(time.Minute, "all take its writes", func() error { return away.Put("back?w=all", "written").Expect(201) })
	replaceSecrets(t, []*cluster.Node{away}, newSecret, oldSecret)

	replaceSecrets(t, c.Nodes(), newSecret)
	// Gossip would mark members as failed if it could not decrypt their messages. On a busy
	// machine, a member may be suspect for a moment.
	c.Throughout(5*time.Second, "nobody fails", func() error {
		for _, n := range members {
			if m, err := n.Members(); err != nil || strings.Contains(m.String(), "=failed") {
				return fmt.Errorf("%s sees %s, %v", n, m, err)
			}
		}
		return nil
	})
	c.AwaitMembers(time.Minute)
	users.finish(t)
	c.Await(time.Minute, "all take writes", func() error { return stay[1].Put("after?w=all", "written").Expect(201) })
	c.AwaitConverged(time.Minute)

	late := c.AddNode()
	giveSecret(t, late, oldSecret)
	late.Start("--join", stay[0].Addr())
	c.Throughout(4*time.Second, "the old secret is of no use", func() error {
		return errors.Join(stateOfItself(late, "joining"), seesKnown(5, members...))
	})
	late.Stop()
	giveSecret(t, late, newSecret) // the last flag counts
	late.Start("--join", stay[0].Addr())
	c.AwaitMembers(time.Minute)
	for _, n := range c.Nodes() {
		for _, secret := range []string{oldSecret, newSecret} {
			if strings.Contains(n.Log(), secret) {
				t.Errorf("the log of %s shows a secret", n)
			}
		}
	}
}

// mountSecret puts files into dir as Kubernetes mounts a secret: as links into a directory that is
// replaced atomically.
func mountSecret(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	version, err := os.MkdirTemp(dir, "..version")
	must(t, err)
	for name, text := range files {
		must(t, os.WriteFile(filepath.Join(version, name), []byte(text), 0o400))
		if err := os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)); !errors.Is(err, fs.ErrExist) {
			must(t, err)
		}
	}
	must(t, os.Symlink(filepath.Base(version), filepath.Join(dir, "..next")))
	must(t, os.Rename(filepath.Join(dir, "..next"), filepath.Join(dir, "..data")))
}

// The nodes get no signal. Clients must not notice the rotation of the secret, and a revoked token
// must be rejected.
func TestMountedSecretsAndTokensAreReadAgainWhenTheyChange(t *testing.T) {
	t.Parallel()
	const admin, old, next = "admin token-of-the-operators\n", "write token-of-the-past\n", "write token-of-today-now\n"
	dir := t.TempDir()
	mountSecret(t, dir, map[string]string{"secret": oldSecret, "tokens": admin + old})
	c := cluster.New(t, cluster.Options{Nodes: 3})
	for _, n := range c.Nodes() {
		n.Args = append(n.Args, "--bind", n.Host, "--secret-file", filepath.Join(dir, "secret"), "--token-file", filepath.Join(dir, "tokens"))
	}
	c.Node(0).Start()
	c.Node(1).Start("--join", c.Node(0).Addr())
	c.Node(2).Start("--join", c.Node(0).Addr())
	put := func(n *cluster.Node, token string) error {
		return n.Do("PUT", "/foo?w=all", "bar", "Authorization: Bearer "+token).Expect(201)
	}
	const operators = "token-of-the-operators"
	c.Await(time.Minute, "a cluster", func() error {
		return errors.Join(put(c.Node(0), operators), c.Node(0).Do("GET", "/-/ready", "").Expect(200), c.Node(1).Do("GET", "/-/ready", "").Expect(200), c.Node(2).Do("GET", "/-/ready", "").Expect(200))
	})
	for i, secrets := range []string{oldSecret + "\n" + newSecret, newSecret + "\n" + oldSecret, newSecret} {
		mountSecret(t, dir, map[string]string{"secret": secrets, "tokens": admin + next})
		c.Await(time.Minute, "all nodes to read it", func() error {
			for _, n := range c.Nodes() {
				if got := strings.Count(n.Log(), "secret file loaded"); got != i+1 {
					return fmt.Errorf("%s has read it %d times, want %d", n, got, i+1)
				}
			}
			return put(c.Node(i), operators)
		})
	}
	for _, n := range c.Nodes() {
		must(t, put(n, "token-of-today-now"))
		must(t, n.Do("GET", "/foo", "", "Authorization: Bearer token-of-the-past").Expect(401))
		if got := strings.Count(n.Log(), "token file loaded"); got != 1 {
			t.Errorf("%s has taken in tokens %d times, want once: they changed once", n, got)
		}
	}
}

// rotationCommands returns the manual's commands for rotating a secret, without the steps that copy
// the file to other machines.
func rotationCommands(t *testing.T) (commands []string) {
	t.Helper()
	page, err := os.ReadFile("../node/docs/security.md")
	must(t, err)
	_, section, _ := strings.Cut(string(page), "\n### Rotating the cluster secret\n")
	section, _, _ = strings.Cut(section, "\n#")
	for line := range strings.Lines(section) {
		if command, found := strings.CutPrefix(line, "$ "); found && strings.HasPrefix(command, "snakes secret ") {
			commands = append(commands, strings.TrimSuffix(command, " && copy\n"))
		}
	}
	if len(commands) != 3 {
		t.Fatalf("got commands %q, want three", commands)
	}
	return commands
}

// The two nodes reload the file at different times, and every write must reach both.
func TestASecretIsReplacedByThePagesCommandsWhateverTheFileEndsWith(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]string{"a line end of Windows": "\r\n", "an empty line": "\n\n"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			file := filepath.Join(dir, "secret.txt")
			must(t, os.WriteFile(file, []byte(oldSecret+end), 0o600))
			c := cluster.New(t, cluster.Options{Nodes: 2})
			for _, n := range c.Nodes() {
				n.Args = append(n.Args, "--bind", n.Host, "--secret-file", file)
			}
			c.Start()
			for _, command := range rotationCommands(t) {
				step := exec.Command("sh", "-c", command)
				step.Dir, step.Env = dir, append(os.Environ(), "PATH="+filepath.Dir(cluster.Binary(t))+":"+os.Getenv("PATH"))
				if out, err := step.CombinedOutput(); err != nil {
					t.Fatalf("%s: %v: %s", command, err, out)
				}
				for _, n := range c.Nodes() {
					reloadSecrets(t, n)
					c.Throughout(time.Second, "writes go to both", func() error { return c.Node(0).Put("foo?w=all", command).Expect(201) })
				}
			}
			if text, err := os.ReadFile(file); err != nil || strings.Contains(string(text), oldSecret) {
				t.Errorf("the old secret is still there: %v", err)
			}
		})
	}
}

func TestNodesWithoutTheSecretStayOutside(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 2})
	for _, n := range c.Nodes() {
		giveSecret(t, n, oldSecret)
	}
	c.Start()
	inside := c.Nodes()
	must(t, inside[0].Put("foo?w=all", "precious").Expect(201))
	open, other := c.AddNode(), c.AddNode()
	giveSecret(t, other, newSecret)
	for _, n := range []*cluster.Node{open, other} {
		n.Start("--join", inside[0].Addr()+","+inside[1].Addr())
	}
	c.Throughout(5*time.Second, "nobody sees a stranger", func() error {
		return errors.Join(
			cluster.CheckMembers(inside...), stateOfItself(open, "joining"), stateOfItself(other, "joining"),
			open.Get("foo?r=1").Expect(404), other.Get("foo?r=1").Expect(404),
		)
	})
	for _, op := range []string{"fetch", "pull", "write", "consent", "exchange", "anything"} {
		_, err := inside[0].Do("POST", "/-/peer/"+op, "\x03foo", "Snakes-Protocol", "1", "Snakes-From", idOf(t, inside[1]),
			"Snakes-To", idOf(t, inside[0]), "Snakes-Address", inside[1].Addr(), "Snakes-Origin", "1").ExpectProblem(403, "forbidden")
		must(t, err)
	}
}
