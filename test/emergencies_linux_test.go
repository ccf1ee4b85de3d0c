package test

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/clock"
	"github.com/protocol7/snakes/test/cluster"
)

// emergency is what an operator sees who has nothing but 'snakes status', and does what it says first.
type emergency struct {
	name    string
	options cluster.Options
	start   func(t *testing.T, c *cluster.Cluster) // nil: all nodes
	happens func(t *testing.T, c *cluster.Cluster)
	asked   int // the node on whose machine the operator asks
	// first matches the first line, offers the first command, and leads what that prints.
	first, offers, leads string
	// act is what the operator does meanwhile, where the command waits for it or shows what is wrong.
	act func(t *testing.T, c *cluster.Cluster)
	// then matches the first line in the end; empty: the emergency is over only once the operator has done
	// more than the test can.
	then string
}

func emergencies() []emergency {
	var wrong *clock.Program // the clock of the last node
	return []emergency{
		{
			name:    "two of three are down",
			happens: func(_ *testing.T, c *cluster.Cluster) { c.Node(1).Kill(); c.Node(2).Kill() },
			first:   `^NO WRITES  Reads and writes fail: 1 of 3 members is alive, and both need 2\. \S+ and \S+ failed, `,
			offers:  `^snakes status --wait alive=3 `, leads: `^OK  All 3 members`,
			act: func(_ *testing.T, c *cluster.Cluster) { c.Node(1).Start(); c.Node(2).Start() },
		},
		{
			name:    "all are down",
			happens: func(_ *testing.T, c *cluster.Cluster) { c.Node(0).Kill(); c.Node(1).Kill(); c.Node(2).Kill() },
			first:   `(?s)^snakes: .*no server answered.*\nNo node runs at .*\nOtherwise start it( as before|, and see its log)`,
		},
		{
			name: "one clock is wrong",
			start: func(t *testing.T, c *cluster.Cluster) {
				wrong = clock.Build(t)
				c.Node(2).Binary = wrong.Binary
				c.Start()
			},
			happens: func(t *testing.T, _ *cluster.Cluster) { wrong.Move(t, 7*time.Minute) },
			first:   `(?s)^DEGRADED  [^\n]*clock.*Reads and writes continue.* 7m0s .*\nDEGRADED  n2: [^\n]*\n  On its machine, correct the clock:`,
			// Without systemd, the command is missing or finds no bus. It must not refuse its arguments.
			offers: `^timedatectl status$`, leads: `System clock synchronized: |timedatectl: (command )?not found|Failed to (connect to|create) .*bus|Failed to query server`,
			act: func(t *testing.T, _ *cluster.Cluster) { wrong.Move(t, 0) }, then: `^OK  All 3 members`,
		},
		{
			name: "a split", options: cluster.Options{Network: cluster.Namespaces, Secret: true},
			happens: func(_ *testing.T, c *cluster.Cluster) { c.Cut([]int{0, 1}, []int{2}) },
			first:   `^DEGRADED  \S+ failed at `, offers: `^curl .*/-/healthy`, leads: `curl: \((7|28)\)`,
			act: func(_ *testing.T, c *cluster.Cluster) { c.Heal() }, then: `^OK  All 3 members`,
		},
		{
			name:  "a forgotten --join",
			start: func(_ *testing.T, c *cluster.Cluster) { c.Node(2).Start() }, asked: 2,
			first:  `(?s)^OK  The only member is alive.*\nOK  This node is in a cluster of its own\.\n[^\n]*--join`,
			offers: `^snakes events `, leads: `bootstrapped a cluster`,
		},
		{
			name: "a wrong secret", options: cluster.Options{Network: cluster.Namespaces, Secret: true},
			start: func(t *testing.T, c *cluster.Cluster) {
				other := filepath.Join(t.TempDir(), "other.txt")
				_, err := c.Node(2).Exec(cluster.Binary(t), "secret", other)
				must(t, err)
				c.Node(0).Start()
				c.Node(1).Start("--join", c.Node(0).Addr())
				c.Node(2).Start("--join", c.Node(0).Addr(), "--secret-file", other)
			},
			asked: 2, first: `^NO WRITES  Reads and writes fail: .*secret`, offers: `^(sha256sum|snakes events )`, leads: `secret`,
		},
		{
			name: "all keys are deleted",
			happens: func(t *testing.T, c *cluster.Cluster) {
				for i := range 20 {
					must(t, c.Node(i%3).Put(fmt.Sprint("key", i), "v").Expect(201))
				}
				_, err := c.Node(1).Exec(cluster.Binary(t), "delete", "--all", "--yes")
				must(t, err)
			},
			first:  `(?s)^OK  All 3 members.*\nOK  There are no keys any more\.`,
			offers: `^snakes events --all `, leads: `many keys deleted.*address=.* keys="20"`,
		},
	}
}

var firstCommand = regexp.MustCompile(`(?m)^  \$ (.*)$`)

// TestStatusLeadsOutOfEmergencies: its first line is true, the first command that it offers is the right one, and works as
// it is printed. Package disks has the same for disks that are full.
func TestStatusLeadsOutOfEmergencies(t *testing.T) {
	for _, e := range emergencies() {
		t.Run(e.name, func(t *testing.T) {
			t.Parallel()
			e.options.Nodes = 3
			c := cluster.New(t, e.options)
			if e.start == nil {
				c.Start()
			} else {
				e.start(t, c)
			}
			if e.happens != nil {
				e.happens(t, c)
			}
			e.run(t, c)
		})
	}
}

func (e emergency) run(t *testing.T, c *cluster.Cluster) {
	operator := c.Node(e.asked)
	text := awaitStatus(t, c, operator, e.first)
	if e.offers != "" {
		if e.leads == "" {
			t.Fatal("the row does not say what its command prints, so that any output would pass")
		}
		offered := firstCommand.FindStringSubmatch(text)
		if offered == nil || !regexp.MustCompile(e.offers).MatchString(offered[1]) {
			t.Fatalf("the first command is %q, want %s, in\n%s", offered, e.offers, text)
		}
		done := make(chan string, 1)
		go func() { done <- runOffered(t, operator, offered[1]) }()
		if e.act != nil && strings.Contains(offered[1], "--wait") {
			e.act(t, c)
		}
		if got := <-done; !regexp.MustCompile(e.leads).MatchString(got) {
			t.Errorf("%s printed\n%s\nwant %s", offered[1], got, e.leads)
		}
	}
	if e.then != "" {
		e.act(t, c)
		awaitStatus(t, c, operator, e.then)
	}
}

// awaitStatus returns what 'snakes status' prints on the machine of a node, once that matches pattern.
func awaitStatus(t *testing.T, c *cluster.Cluster, n *cluster.Node, pattern string) (text string) {
	t.Helper()
	c.Await(time.Minute, "status "+pattern, func() error {
		var err error
		text, err = n.Exec(cluster.Binary(t), "status")
		if exit, ended := errors.AsType[*exec.ExitError](err); err != nil && !ended {
			return err
		} else if !regexp.MustCompile(pattern).MatchString(text) {
			return fmt.Errorf("%v: %s", exit, text)
		}
		return nil
	})
	return text
}

// runOffered pastes a command line into a shell on the machine of a node, and returns what it prints.
func runOffered(t *testing.T, n *cluster.Node, line string) string {
	text, err := n.Exec("sh", "-c", `PATH=$PATH:$0; `+line, filepath.Dir(cluster.Binary(t)))
	return fmt.Sprint(text, err)
}
