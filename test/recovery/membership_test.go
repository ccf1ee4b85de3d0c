//go:build system

package recovery

import (
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestRecoveringFromAReplica(t *testing.T) {
	t.Parallel()
	b := newBank(t, 3)
	members := b.Nodes()
	replica := b.AddNode()
	replica.Start("--join", members[0].Addr(), "--replica")
	b.work(replica)
	b.work(members[0])
	for _, n := range members {
		n.Kill()
	}
	for _, n := range members {
		b.AwaitState(patience, "failed", n, replica)
	}
	b.run(replica, "forget", "n0", "n1", "n2", "--force", "--yes")
	b.wantSuspect(replica)
}

func TestLosingSeveralDisks(t *testing.T) {
	t.Parallel()
	b := newBank(t, 3)
	lost := b.Node(1)
	restored := b.Node(2)
	snapshot := b.snapshot(restored)
	b.work(restored)
	b.awaitReported(restored)
	restored.Stop()
	restored.RestoreData(snapshot)
	lost.Kill()
	restored.Launch()
	b.awaitUnready(restored, "snakes recover")
	b.run(restored, "recover", "--accept-loss", "--yes")
	b.run(b.Node(0), "forget", lost.Name, "--yes")
	b.wantSuspect(b.Node(0))
}

// Both clusters have a database 9, with different contents.
func TestDissolvingTheSecondOfTwoClusters(t *testing.T) {
	t.Parallel()
	b := newBank(t, 2)
	kept := b.Node(0)
	other := []*cluster.Node{b.AddNode(), b.AddNode()}
	other[0].Start()
	other[1].Start("--join", other[0].Addr())
	b.AwaitMembers(patience, other...)
	b.do(other[0], "mset", "account0", "1000", "stranger", "1")
	other[1].Stop()
	other[1].Start("--join", kept.Addr())
	b.Await(patience, "the report of two clusters", func() error {
		b.work(kept)
		if status, _ := kept.Exec(cluster.Binary(t), "status", "-o", "json"); !strings.Contains(status, "two-clusters") {
			return fmt.Errorf("got the status %s", status)
		}
		return nil
	})
	for _, n := range other {
		n.Stop()
		n.Wipe()
	}
	for _, n := range other {
		n.Start("--join", kept.Addr(), "--join-only")
	}
	b.AwaitMembers(patience)
	b.wantIntact(other[1])
}

func TestStartingACloneOfAMember(t *testing.T) {
	t.Parallel()
	b := newBank(t, 3)
	original := b.Node(2)
	image := b.snapshot(original)
	b.work(original)
	clone := b.AddNode()
	clone.Name = original.Name
	clone.RestoreData(image)
	clone.Launch()
	b.work(original)
	if code := clone.AwaitExit(patience); code != 1 {
		t.Fatalf("the clone exited with %d, want 1", code)
	}
	b.wantIntact(original)
}

func TestStartingClonesOfASingleNode(t *testing.T) {
	t.Parallel()
	b := newBank(t, 1)
	original := b.Node(0)
	image := b.snapshot(original)
	clone := b.AddNode()
	clone.RestoreData(image)
	clone.Launch("--join", original.Addr())
	b.AwaitMembers(patience)
	b.wantIntact(clone)
}

func TestResynchronizingAfterALongAbsence(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Protected: true, Args: []string{"--tombstone-age", "1s"}, Env: []string{"GOMEMLIMIT=32MiB"}})
	c.Start()
	b := newBankOn(t, c)
	present := b.Node(0)
	absent := b.Node(2)
	absent.Kill()
	b.work(present)
	// The tombstones of these keys take more than a quarter of the memory for the index.
	const touch = `for i = 1, 200 do redis.call(ARGV[1], string.rep('k', 200) .. ARGV[2] .. '-' .. i, 'value') end return 1`
	for batch := range 40 {
		b.do(present, "eval", touch, "0", "set", fmt.Sprint(batch))
		b.work(present)
		b.do(present, "eval", touch, "0", "del", fmt.Sprint(batch))
	}
	b.Await(patience, "the member to need a resynchronization", func() error {
		if members := b.run(present, "members"); !strings.Contains(members, "needs-resync") {
			return fmt.Errorf("got the members %s", members)
		}
		return nil
	})
	b.work(present)
	absent.Launch()
	b.AwaitMembers(patience)
	b.wantIntact(absent)
}
