//go:build e2e

package cluster

import (
	"fmt"
	"testing"
	"time"
)

// seesAlive returns an error unless the observer sees exactly that many members alive.
func seesAlive(observer *Node, want int) error {
	m, err := observer.Members()
	if err == nil && m.Alive != want {
		err = fmt.Errorf("%s sees %s, want %d alive", observer, m, want)
	}
	return err
}

func TestCutSidesDoNotHearEachOtherUntilHealed(t *testing.T) {
	t.Parallel()
	for name, network := range map[string]Network{"switch": Namespaces, "relay": Relayed} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testCut(t, network)
		})
	}
}

func testCut(t *testing.T, network Network) {
	c := fakeCluster(t, 3, network, "good")
	c.Start()
	c.Cut([]int{0}, []int{1, 2})
	for i, want := range []int{1, 2, 2} {
		Must(t, seesAlive(c.Node(i), want))
	}
	// The test itself still reaches both sides.
	Must(t, c.Node(0).Put("foo", "bar").Expect(201))
	c.Heal()
	c.AwaitMembers(time.Minute)

	c.CutOneWay(0, 1)
	Must(t, seesAlive(c.Node(0), 2))
	Must(t, seesAlive(c.Node(2), 3))
	c.Heal()
	c.AwaitMembers(time.Minute)
}
