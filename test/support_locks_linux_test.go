//go:build e2e || system

package test

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// contest is a set of snakes processes that compete for one lock.
type contest struct {
	*testing.T
	c       *cluster.Cluster
	servers string
	log     string // a file that the commands write while they hold the lock
}

// start starts a process that runs line while it holds the lock. Without renewal the lock expires
// after ttl.
func (c *contest) start(ttl time.Duration, line ...string) *exec.Cmd {
	c.Helper()
	cmd := exec.Command(cluster.Binary(c), append([]string{"lock", "job", "--ttl", ttl.String(), "--server", c.servers}, line...)...)
	var said strings.Builder
	cmd.Stderr = &said
	if err := cmd.Start(); err != nil {
		c.Fatal(err)
	}
	c.Cleanup(func() {
		if cmd.ProcessState == nil {
			_ = cmd.Process.Kill() // the test has failed
			_ = cmd.Wait()
		}
		if c.Failed() {
			c.Logf("%v: %v %s", line, cmd.ProcessState, &said)
		}
	})
	return cmd
}

// await waits until the lock has a holder whose token differs from before.
func (c *contest) await(before int64) (token int64, pid int) {
	c.Helper()
	cluster.Await(c, time.Minute, "another holder", func() error {
		var state struct {
			Token  int64
			Holder struct{ PID int }
		}
		for _, n := range c.c.Nodes() {
			if a := n.Get("job"); a.Status == 200 && json.Unmarshal([]byte(a.Body), &state) == nil {
				break
			}
		}
		if token, pid = state.Token, state.Holder.PID; token <= before || pid == 0 {
			return fmt.Errorf("process %d has token %d", pid, token)
		}
		return nil
	})
	return token, pid
}
