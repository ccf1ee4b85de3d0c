//go:build system

package disks

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// named returns an error unless all reports about a node show that its disk is not responding, and
// the other nodes no longer rely on it.
func named(t *testing.T, c *cluster.Cluster, ill *cluster.Node) error {
	var errs []error
	if ready := ill.Do("GET", "/-/ready", ""); ready.Status != 503 || !strings.Contains(ready.Body, "[-] disk writable: the disk of "+ill.Name+" is not responding\n") {
		errs = append(errs, fmt.Errorf("got %s, want that the disk does not answer", ready))
	}
	if metrics := ill.Do("GET", "/-/metrics", "").Body; !strings.Contains(metrics, "\nsnakes_disk_hangs 1\n") {
		errs = append(errs, errors.New("snakes_disk_hangs is not 1"))
	}
	for _, n := range c.Nodes() {
		// The exit code also reflects other problems.
		if status, _ := n.Exec(cluster.Binary(t), "status"); !strings.Contains(status, "The disk of "+ill.Name+" is not responding") {
			errs = append(errs, fmt.Errorf("status of %s: %s", n, status))
		}
		if text := n.Do("GET", "/-/members?format=text", "").Body; !strings.Contains(text, "(disk-hangs)") {
			errs = append(errs, fmt.Errorf("members of %s: %s", n, text))
		}
	}
	return errors.Join(errs...)
}

func TestDiskThatHangsIsNamedAndNobodyWaitsForIt(t *testing.T) {
	c, volumes := onVolumes(t)
	ill := c.Node(2)
	write := func(acks string) error {
		for i, n := range c.Nodes() {
			answer := n.Put(fmt.Sprintf("key%d", i), "value")
			if err := answer.Expect(201); err != nil {
				return err
			}
			if got := answer.Header.Get("Snakes-Acks"); !strings.HasPrefix(got, acks) {
				return fmt.Errorf("%s wrote with %s acknowledgements, want %s", n, got, acks)
			}
		}
		return nil
	}
	c.Await(time.Minute, "writes reach three disks", func() error { return write("3/3") })

	t.Cleanup(func() { _ = volumes[2].Thaw() }) // fails if the volume is already thawed
	must(t, volumes[2].Freeze())
	c.Await(time.Minute, "all to name the disk that hangs", func() error {
		return errors.Join(write("2/3"), named(t, c, ill))
	})
	// Nodes that waited for it have marked it as suspect.
	c.AwaitState(time.Minute, "alive", ill, c.Nodes()[:2]...)
	first := make(map[*cluster.Node]cluster.Member)
	c.Throughout(6*time.Second, "no member to wait for the disk, and its node to stay what it is", func() error {
		for _, n := range c.Nodes() {
			m, err := n.Members()
			if err != nil {
				return err
			}
			now, _ := m.Find(ill)
			if before, known := first[n]; known && (now.State != before.State || now.Since != before.Since) {
				return fmt.Errorf("%s: %s is %s since %v, and was %s", n, ill, now.State, now.Since, before.State)
			}
			first[n] = now
		}
		return write("2/3")
	})
	must(t, ill.Get("key0").Expect(200))

	must(t, volumes[2].Thaw())
	c.Await(time.Minute, "the node to count again by itself", func() error {
		return errors.Join(write("3/3"), agree(t, c, true), cluster.CheckMembers(c.Nodes()...), ill.Do("GET", "/-/ready", "").Expect(200))
	})
	c.AwaitConverged(time.Minute)
}
