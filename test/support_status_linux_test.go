//go:build e2e || system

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

	"github.com/protocol7/snakes/test/support/cluster"
)

// emergency is a scenario in which an operator has only 'snakes status', and follows its first
// suggestion.
type emergency struct {
	name    string
	options cluster.Options
	start   func(t *testing.T, c *cluster.Cluster) // nil: all nodes
	happens func(t *testing.T, c *cluster.Cluster)
	asked   int // the node on whose machine status runs
	// These patterns match the first line of status, the first suggested command, and the output of
	// that command.
	first, offers, leads string
	// act is the operator's fix. It runs while the suggested command waits, or after the command
	// has shown the problem.
	act func(t *testing.T, c *cluster.Cluster)
	// then matches the first line of status after the fix. It is empty if the test cannot perform
	// the fix.
	then string
}

var firstCommand = regexp.MustCompile(`(?m)^  \$ (.*)$`)

// simulate starts three nodes, causes the emergency and follows the advice of the status command.
func (e emergency) simulate(t *testing.T) {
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

// awaitStatus runs 'snakes status' on the machine of a node until the output matches pattern, and
// returns the output.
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

// runOffered runs a command line in a shell on the machine of a node, and returns its output.
func runOffered(t *testing.T, n *cluster.Node, line string) string {
	text, err := n.Exec("sh", "-c", `PATH=$PATH:$0; `+line, filepath.Dir(cluster.Binary(t)))
	return fmt.Sprint(text, err)
}
