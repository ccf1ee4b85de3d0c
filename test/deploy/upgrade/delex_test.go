//go:build system

package upgrade

import (
	"errors"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/cluster"
	"github.com/protocol7/snakes/test/contents"
)

func TestDelexWorksBesideAnOwnerThatLacksIt(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 2})
	c.Node(0).Binary = build(t, "1.7.0")
	c.Start()
	owner := contents.CreateAtomic(t, c.Node(0), 9)
	sender := contents.CreateAtomic(t, c.Node(1), 9)
	for range 4 { // the busiest member becomes the owner
		defer cluster.Repeat(time.Millisecond, func() { _, _ = owner.Do("INCR", "load") })()
	}
	forwarded := func() string {
		counter := regexp.MustCompile(`(?m)^snakes_atomic_forwarded_total\S* [1-9].*`)
		return counter.FindString(c.Node(1).Get("-/metrics").Body)
	}
	for _, command := range [][]string{
		{"DELEX", "lock"},
		{"DELEX", "lock", "IFEQ", "mine"},
		{"DELEX", "lock", "IFNE", "theirs"},
		{"EVAL", "return redis.call('DELEX', KEYS[1], 'IFEQ', 'mine')", "1", "lock"},
	} {
		c.Await(patience, fmt.Sprint(command, " after a forwarded write"), func() error {
			before := forwarded()
			if _, err := sender.Do("SET", "lock", "mine"); err != nil || forwarded() == before {
				return errors.Join(errors.New("SET was not forwarded"), err)
			}
			if got, err := sender.Do(command...); string(got) != "1" {
				t.Errorf("%q returned %q, %v, want 1", command, got, err)
			}
			return nil
		})
	}
}
