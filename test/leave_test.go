//go:build e2e

package test

import (
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// leave makes the node leave the cluster and waits for it to exit.
func leave(t *testing.T, n *cluster.Node) {
	t.Helper()
	must(t, n.Do("POST", "/-/leave", "").Expect(202))
	if code := n.AwaitExit(time.Minute); code != 0 {
		t.Fatalf("%s ended with exit code %d after it had left, want 0", n, code)
	}
}

func TestNodeThatLeavesTakesNothingAwayAndIsNotMissed(t *testing.T) {
	c := cluster.Start(t, 3)
	n := c.Node(2)
	id := idOf(t, n)
	fill(t, "key", 200, 50, c.Nodes()...)
	fill(t, "late", 50, 0, n)
	users := plainClients(t, others(c, n)...)
	leave(t, n)
	users.finish(t)
	c.AwaitMembers(time.Minute, c.Node(0), c.Node(1))
	c.AwaitConverged(time.Minute)
	for _, other := range others(c, n) {
		must(t, other.Get("late49?r=1").Expect(200, "value of late49"))
		must(t, other.Put("all?w=all", "two").Expect(201))
	}

	// After a restart, it joins as a new member.
	n.Start()
	c.AwaitMembers(time.Minute)
	c.AwaitConverged(time.Minute)
	if got := idOf(t, n); got == id {
		t.Errorf("it is still %s", got)
	}
}

func TestAMemberThatFailedForLongIsForgottenByItself(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 4, Args: []string{"--forget-after", "1m"}})
	c.Start()
	n := c.Node(0)
	id := idOf(t, n)
	rest := others(c, n)
	users := plainClients(t, rest...)
	n.Kill()
	killed := time.Now()
	c.Await(4*time.Minute, "three members", func() error { return seesKnown(3, rest...) })
	if took := time.Since(killed); took < time.Minute {
		t.Errorf("it was forgotten after %v, want a minute or more", took)
	}
	must(t, rest[0].Put("all?w=all", "three").Expect(201))
	n.Start()
	c.AwaitMembers(60 * time.Second)
	users.finish(t)
	if got := idOf(t, n); got == id {
		t.Errorf("it is still %s, want a new member", got)
	}
	must(t, n.Get("all").Expect(200, "three"))
}

// The member learns of its removal while its process is running.
func TestForgottenMemberThatWasFrozenComesBackAsANewOne(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	frozen := c.Node(2)
	id, pid := idOf(t, frozen), frozen.PID()
	must(t, frozen.Put("foo", "bar").Expect(201))
	frozen.Freeze()
	c.AwaitState(time.Minute, "failed", frozen, c.Node(0), c.Node(1))
	must(t, c.Node(0).Do("DELETE", "/-/members/"+frozen.Name, "").Expect(204))
	c.AwaitMembers(time.Minute, c.Node(0), c.Node(1))
	must(t, c.Node(0).Delete("foo").Expect(204))

	frozen.Thaw()
	c.AwaitMembers(time.Minute)
	if got := idOf(t, frozen); got == id || frozen.PID() != pid {
		t.Errorf("got node id %s in process %d, want another one than %s in process %d", got, frozen.PID(), id, pid)
	}
	c.AwaitConverged(time.Minute)
	must(t, frozen.Get("foo?r=1").Expect(404))
}

// Docker and Kubernetes restart a process that exits, and a restarted node would rejoin. A node
// that has left therefore keeps running there, and reports healthy.
func TestNodeThatHasLeftWaitsForWhoeverWouldStartItAgain(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 2, Args: []string{"--wait-after-leave"}})
	c.Start()
	stays, n := c.Node(0), c.Node(1)
	out, err := n.Exec(cluster.Binary(t), "leave", "--yes")
	if err != nil || !strings.Contains(out, "n1 has left; the cluster has 1 member") {
		t.Errorf("leave: got %q, %v", out, err)
	}
	c.Await(time.Minute, "the node to wait", func() error {
		ready := n.Do("GET", "/-/ready", "")
		if ready.Status != 503 || !strings.Contains(ready.Body, "has left the cluster") {
			return fmt.Errorf("ready: got %s", ready)
		}
		return errors.Join(n.Do("GET", "/-/healthy", "").Expect(200), n.Get("foo").Expect(503))
	})
	c.AwaitMembers(time.Minute, stays)
	n.Stop() // with exit code 0
	n.Start()
	c.AwaitMembers(time.Minute)
}

// Every reboot and upgrade starts the service. A node that has left must rejoin only if an operator
// asks for that.
func TestNodeThatHasLeftStaysDownWhereItIsToldTo(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 2, Env: []string{"SNAKES_NO_REJOIN=true"}})
	c.Start()
	stays, n := c.Node(0), c.Node(1)
	n.Restart() // it is a member as before
	c.AwaitMembers(time.Minute)
	leave(t, n)
	for range 2 {
		n.Launch("--join", stays.Addr())
		if code := n.AwaitExit(time.Minute); code != 0 {
			t.Fatalf("started again it ended with exit code %d, want 0", code)
		}
	}
	must(t, seesKnown(1, stays))

	command := regexp.MustCompile(`command="(touch [^"]+)"`).FindStringSubmatch(n.Log())
	if command == nil {
		t.Fatalf("the log names no command: %s", n.Log())
	}
	if out, err := exec.Command("sh", "-c", command[1]).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v %s", command[1], err, out)
	}
	n.Start()
	c.AwaitMembers(time.Minute)
	c.Await(time.Minute, "the archived data is merged", func() error { return n.Do("GET", "/-/ready", "").Expect(200) })
	leave(t, n)
	n.Launch()
	n.AwaitExit(time.Minute) // the command allowed only one rejoin
	must(t, seesKnown(1, stays))
}

// A leaving node first hands over the writes that only it has, however long that takes.
func TestNodeThatLeavesWaitsUntilOthersHaveEverything(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Args: []string{"--sync-limit", "512KiB"}})
	c.Start()
	n := c.Node(2)
	for _, other := range others(c, n) {
		other.Kill()
	}
	value := strings.Repeat("x", 512<<10)
	for i := range 6 {
		must(t, n.Put(fmt.Sprintf("only%d?w=1", i), value).Expect(201))
	}
	for _, other := range others(c, n) {
		other.Start()
	}
	c.Await(time.Minute, "a majority to agree", func() error { return n.Do("POST", "/-/leave", "").Expect(202) })
	if code := n.AwaitExit(60 * time.Second); code != 0 {
		t.Fatalf("%s ended with exit code %d after it had left, want 0", n, code)
	}
	for _, other := range others(c, n) {
		for i := range 6 {
			must(t, other.Get(fmt.Sprintf("only%d?r=1", i)).Expect(200, value))
		}
	}
}

func TestNodeThatIsStoppedWhileItLeavesStaysAMember(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Network: cluster.Namespaces})
	c.Start()
	n := c.Node(2)
	// No other node gets this write. The node is frozen while the links are cut, which can take seconds on a
	// busy machine, so that it has not noticed the partition when it is asked to leave.
	n.Freeze()
	c.Cut([]int{0, 1}, []int{2})
	n.Thaw()
	must(t, n.Put("only?w=1", "here").Expect(201))
	for range 2 {
		must(t, n.Do("POST", "/-/leave", "").Expect(202))
	}
	c.Await(time.Minute, "draining", func() error { return stateOfItself(n, "draining") })
	must(t, n.Do("GET", "/-/ready", "").Expect(503))
	c.Throughout(3*time.Second, "three members", func() error { return seesKnown(3, c.Nodes()...) })
	n.Stop()
	c.Heal()
	n.Start()
	c.AwaitMembers(time.Minute)
	c.AwaitConverged(time.Minute)
	must(t, c.Node(0).Get("only?r=1").Expect(200, "here"))
}

// runSnakes runs a client command and returns its output, standard error included.
func runSnakes(t *testing.T, args ...string) (string, error) {
	t.Helper()
	out, err := exec.Command(cluster.Binary(t), args...).CombinedOutput()
	return string(out), err
}

// A restarted node does not remember that it was asked to leave.
func TestLeaveCommandEndsWhenTheNodeIsRestarted(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	n := c.Node(2)
	ended := make(chan error, 1)
	var out string
	// Retry if the node has already noticed that the others are gone, and so refuses to leave.
	for draining := false; !draining; {
		for _, other := range others(c, n) {
			other.Freeze() // so that it cannot leave
		}
		go func() {
			var err error
			out, err = runSnakes(t, "leave", "--yes", "--server", n.Addr())
			ended <- err
		}()
		c.Await(time.Minute, "draining, or a refusal", func() error {
			if draining = stateOfItself(n, "draining") == nil; draining || len(ended) > 0 {
				return nil
			}
			return errors.New("neither")
		})
		if !draining {
			if err := <-ended; err == nil {
				t.Fatalf("it has left: %s", out)
			}
			for _, other := range others(c, n) {
				other.Thaw()
			}
			c.AwaitMembers(time.Minute)
		}
	}
	n.Kill()
	for _, other := range others(c, n) {
		other.Thaw()
	}
	n.Start()
	select {
	case err := <-ended:
		if err == nil || !strings.Contains(out, "it was restarted and is still a member") {
			t.Errorf("got %v, %q", err, out)
		}
	case <-time.After(30 * time.Second):
		t.Error("it still waits")
		leave(t, n) // this time the command completes
	}
	must(t, seesKnown(3, others(c, n)...))
}

// checkReported returns an error unless the node has reported to each observer that it has all of
// that observer's writes.
func checkReported(n *cluster.Node, observers ...*cluster.Node) error {
	var errs []error
	for _, o := range observers {
		m, err := o.Members()
		if err == nil {
			if got, ok := m.Find(n); !ok || got.Behind != 0 {
				err = fmt.Errorf("%s sees %s, want %s not behind, not by %d", o, m, n, got.Behind)
			}
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// Two of three disks are lost together, one of them permanently. No node can know which writes they
// held.
func TestRepairGoesOnWithoutWhatIsLost(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	n, lost := c.Node(2), c.Node(1)
	n.Stop()
	old := n.CopyData()
	n.Start()
	c.AwaitMembers(time.Minute)
	fill(t, "key", 100, 20, c.Nodes()...)
	c.Await(time.Minute, "told", func() error { return checkReported(n, others(c, n)...) })

	n.Stop()
	n.RestoreData(old)
	lost.Kill()
	lost.Wipe()
	n.Start()
	c.Await(time.Minute, "not synced", func() error { return n.Do("GET", "/-/ready", "").Expect(503) })
	c.Await(time.Minute, "set aside", func() error {
		if !strings.Contains(n.Log(), "data set aside") { // logged once the data is archived
			return errors.New("the log does not say that data was set aside")
		}
		return nil
	})
	c.Await(time.Minute, "syncing", func() error { return stateOfItself(n, "syncing") })
	c.Throughout(3*time.Second, "syncing", func() error { return errors.Join(stateOfItself(n, "syncing"), seesKnown(3, n)) })

	_, err := n.Do("POST", "/-/leave", "").ExpectProblem(503, "not-ready") // no majority could accept the change
	must(t, err)
	_, err = n.Do("POST", "/-/repair", "").ExpectProblem(400, "bad-parameter")
	must(t, err)
	_, err = c.Node(0).Do("POST", "/-/repair?accept-loss=1", "").ExpectProblem(409, "conflict")
	must(t, err)
	if out, err := runSnakes(t, "recover", "--accept-loss", "--yes", "--server", n.Addr()); err != nil {
		t.Fatalf("repair: %v: %s", err, out)
	}
	c.Await(time.Minute, "ready", func() error { return n.Do("GET", "/-/ready", "").Expect(200) })
	must(t, n.Get("key99?r=1").Expect(200, "value of key99"))
	must(t, n.Get("key7?r=1").Expect(404))

	// With a majority again, the lost one can be replaced.
	lost.Start("--join", n.Addr())
	c.AwaitMembers(time.Minute)
	c.AwaitConverged(time.Minute)
}
