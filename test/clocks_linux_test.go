//go:build system

package test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/clock"
	"github.com/protocol7/snakes/test/support/cluster"
)

// Values and locks must last for exactly their TTL when the clocks of one or all nodes are set. The
// clocks start two hours behind, as on machines without a battery.
func TestTimesToLiveOutlastClocksThatAreSet(t *testing.T) {
	program := clock.Build(t)
	for _, wrong := range []int{1, 3} {
		t.Run(fmt.Sprintf("%d of 3", wrong), func(t *testing.T) {
			t.Parallel()
			c := &contest{T: t, c: cluster.New(t, cluster.Options{Nodes: 3})}
			var clocks []*clock.Program
			for i, n := range c.c.Nodes() {
				own := program.Another(t)
				if n.Binary = own.Binary; i < wrong {
					clocks = append(clocks, own)
				}
			}
			setClocks := func(ahead time.Duration) {
				for _, own := range clocks {
					own.Move(t, ahead)
				}
			}
			setClocks(-2 * time.Hour)
			c.c.Start()
			c.servers = c.c.Node(0).Addr()
			holder := c.start(3 * time.Second)
			token, _ := c.await(0)

			var lasting []string
			for step, ahead := range []time.Duration{0, 2 * time.Hour, 0, -2 * time.Hour} {
				ending := fmt.Sprint("ending", step)
				for i, n := range c.c.Nodes() {
					key := fmt.Sprintf("lasting%dn%d", step, i)
					lasting = append(lasting, key)
					cluster.Must(t, n.Put(key+"?ttl=1h", "v").Expect(201))
				}
				cluster.Must(t, c.c.Node(0).Put(ending+"?ttl=5s", "v").Expect(201))
				setClocks(ahead)
				c.c.Throughout(4*time.Second, "values and the lock are there", func() error { return c.checkHeld(token, append(lasting, ending)) })
				if wrong == 3 { // they agree with each other
					c.c.Throughout(12*time.Second, "all nodes are ready", c.checkReady)
				}
				c.c.Await(time.Minute, "the value for 5 s ends", func() error { return c.c.Node(1).Get(ending).Expect(404) })
				cluster.Must(t, c.checkHeld(token, lasting))
			}
			cluster.Must(t, holder.Process.Kill())
			_ = holder.Wait()
			c.start(3*time.Second, "--", "sleep", "60")
			c.await(token)
		})
	}
}

func (c *contest) checkReady() error {
	for _, n := range c.c.Nodes() {
		if err := n.Do("GET", "/-/ready", "").Expect(200); err != nil {
			return err
		}
	}
	return nil
}

// checkHeld returns an error unless all nodes have the values of keys, and the lock has the holder
// with this token.
func (c *contest) checkHeld(token int64, keys []string) error {
	for _, n := range c.c.Nodes() {
		for _, key := range keys {
			if err := n.Get(key).Expect(200); err != nil {
				return fmt.Errorf("%s: %w", key, err)
			}
		}
		if a := n.Get("job"); a.Status != 200 || !strings.Contains(a.Body, fmt.Sprintf(`{"token":%d,"holder":{`, token)) {
			return fmt.Errorf("the lock at %s is %d %s, want token %d and a holder", n, a.Status, a.Body, token)
		}
	}
	return nil
}

func TestStatusLeadsOutOfAWrongClock(t *testing.T) {
	var wrong *clock.Program // the clock of the last node
	emergency{
		start: func(t *testing.T, c *cluster.Cluster) {
			wrong = clock.Build(t)
			c.Node(2).Binary = wrong.Binary
			c.Start()
		},
		happens: func(t *testing.T, _ *cluster.Cluster) { wrong.Move(t, 7*time.Minute) },
		first:   `(?s)^DEGRADED  n2: [^\n]*clock[^\n]*Reads and writes continue[^\n]*\n  On its machine, correct the clock:.* 7m0s `,
		// Without systemd, the command is missing or finds no bus. It must not reject its
		// arguments.
		offers: `^timedatectl status$`, leads: `System clock synchronized: |timedatectl: (command )?not found|Failed to (connect to|create) .*bus|Failed to query server`,
		act: func(t *testing.T, _ *cluster.Cluster) { wrong.Move(t, 0) }, then: `^OK  All 3 members`,
	}.simulate(t)
}
