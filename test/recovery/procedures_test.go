//go:build system

package recovery

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// forget removes dead members through a survivor.
func (b *bank) forget(survivor *cluster.Node, lost ...*cluster.Node) {
	for _, n := range lost {
		b.run(survivor, "forget", n.Name, "--force", "--yes")
	}
}

// snapshot returns a copy of the data of a node, which it restarts for that.
func (b *bank) snapshot(n *cluster.Node) string {
	n.Stop()
	dir := n.CopyData()
	n.Start()
	b.AwaitMembers(patience)
	return dir
}

// awaitReported waits until a node has told the other members that it has all their writes. Only then can they
// tell that an earlier snapshot of it is out of date.
func (b *bank) awaitReported(n *cluster.Node) {
	b.AwaitConverged(patience)
	b.Await(patience, "the report of "+n.Name, func() error {
		for _, observer := range b.Running() {
			members, err := observer.Members()
			if err != nil {
				return err
			}
			if got, found := members.Find(n); !found || got.Behind > 0 {
				return fmt.Errorf("%s sees %s", observer, members)
			}
		}
		return nil
	})
}

// awaitUnready waits until a node gives the reason why it is not ready.
func (b *bank) awaitUnready(n *cluster.Node, reason string) {
	b.Await(patience, "the reason "+reason, func() error {
		if got := n.Get("-/ready"); !strings.Contains(got.Body, reason) {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
}

func TestRecoveringFromQuorumLoss(t *testing.T) {
	t.Parallel()
	b := newBank(t, 3)
	survivor := b.Node(2)
	survivor.Stop()
	b.work(b.Node(0))
	survivor.Start("--sync-limit", "1KiB") // it gets the next head, but not the records that it has missed
	b.work(b.Node(0))
	b.Node(0).Kill()
	b.Node(1).Kill()
	b.forget(survivor, b.Node(0))
	survivor.Kill() // the mark must survive a crash before it can be stored
	survivor.Start()
	b.forget(survivor, b.Node(1))
	b.wantSuspect(survivor)
}

func TestRecoveringFromANodeThatWasStillJoining(t *testing.T) {
	t.Parallel()
	b := newBank(t, 1)
	member := b.Node(0)
	learner := b.AddNode()
	learner.Launch("--join", member.Addr(), "--sync-limit", "1KiB")
	b.Await(patience, "the learner has the head", func() error {
		b.work(member)
		if !strings.Contains(learner.Get("-/members").Body, `"atomic_databases"`) {
			return fmt.Errorf("it has no database")
		}
		return nil
	})
	member.Kill()
	b.run(learner, "recover", "--accept-loss", "--yes")
	b.forget(learner, member)
	b.wantSuspect(learner)
}

// restoreSnapshots kills all nodes, and gives each the data of a snapshot that is newer than that of the previous node.
// It returns the number of transfers in each snapshot.
func (b *bank) restoreSnapshots() (transfers []int) {
	var snapshots []string
	for _, n := range b.Nodes() {
		b.AwaitConverged(patience)
		transfers = append(transfers, b.transfers)
		snapshots = append(snapshots, b.snapshot(n))
		b.work(n)
		b.awaitReported(n)
	}
	for i, n := range b.Nodes() {
		n.Kill()
		n.RestoreData(snapshots[i])
	}
	return transfers
}

// Only a newer snapshot proves that another one is old. The newest starts first, so the other two are both discarded.
func TestRestoringTheSnapshotsOfAllNodes(t *testing.T) {
	t.Parallel()
	b := newBank(t, 3)
	transfers := b.restoreSnapshots()
	b.Node(2).Start()
	b.Node(1).Launch()
	b.awaitUnready(b.Node(1), "snakes recover")
	b.Node(0).Launch()
	b.awaitUnready(b.Node(0), "snakes recover")
	b.run(b.Node(0), "recover", "--accept-loss", "--yes")
	b.wantSuspect(b.Node(1))

	b.run(b.Node(0), "restore", b.rescue(b.Node(1)), "--db", "9", "--replace")
	b.run(b.Node(0), "db", "check", "9", "--repair")
	b.run(b.Node(0), "db", "accept", "9")
	b.transfers = transfers[1]
	b.wantIntact(b.Node(0))
}

// The first node copies the second snapshot before the third proves it old. The cluster then continues from the newest
// snapshot without a command.
func TestRestoringTheNewestSnapshotLast(t *testing.T) {
	t.Parallel()
	b := newBank(t, 3)
	transfers := b.restoreSnapshots()
	b.Node(1).Start()
	b.Node(0).Launch()
	b.Await(patience, "the copy of the second snapshot", func() error {
		if !strings.Contains(b.Node(0).Get("-/metrics").Body, `snakes_sync_pulls_total{result="complete"} 1`) {
			return fmt.Errorf("no pull is complete")
		}
		return nil
	})
	b.Node(2).Launch()
	b.AwaitMembers(patience)
	b.AwaitConverged(patience)
	b.transfers = transfers[2]
	for _, n := range b.Nodes() {
		b.wantIntact(n)
	}
}

// rescue returns a backup of the database in the data that n has set aside, as emergencies.md describes.
func (b *bank) rescue(n *cluster.Node) string {
	archives, err := filepath.Glob(filepath.Join(n.Data, "aside", "*", "keys"))
	if err != nil || len(archives) != 1 {
		b.t.Fatalf("got the archives %q, %v, want one", archives, err)
	}
	temporary := cluster.New(b.t, cluster.Options{Nodes: 1}).Node(0)
	cluster.Must(b.t, os.CopyFS(filepath.Join(temporary.Data, "keys"), os.DirFS(archives[0])))
	format, err := os.ReadFile(filepath.Join(n.Data, "format"))
	cluster.Must(b.t, err)
	cluster.Must(b.t, os.WriteFile(filepath.Join(temporary.Data, "format"), format, 0o600))
	temporary.Start()
	file := filepath.Join(b.t.TempDir(), "rescue.backup")
	b.run(temporary, "backup", file, "--db", "9", "-r", "1")
	temporary.Stop()
	return file
}

func TestRestoringTheSnapshotOfOneNode(t *testing.T) {
	t.Parallel()
	b := newBank(t, 3)
	n := b.Node(2)
	snapshot := b.snapshot(n)
	b.work(n)
	b.awaitReported(n)
	n.Stop()
	n.RestoreData(snapshot)
	b.work(b.Node(0))
	n.Launch()
	b.AwaitMembers(patience)
	b.wantIntact(n)
}

func TestRebuildingANodeAndRejoiningAfterRemoval(t *testing.T) {
	t.Parallel()
	b := newBank(t, 3)
	n := b.Node(2)
	n.Kill()
	n.Wipe()
	b.work(b.Node(0))
	n.Launch("--join", b.Node(0).Addr())
	b.AwaitMembers(patience)
	b.work(n)
	b.wantIntact(n)

	n.Kill()
	b.run(b.Node(0), "forget", n.Name, "--yes")
	b.work(b.Node(0))
	n.Launch("--join", b.Node(0).Addr())
	b.AwaitMembers(patience)
	b.wantIntact(n)
}

func TestMergingASingleNodeIntoACluster(t *testing.T) {
	t.Parallel()
	b := newBank(t, 1)
	single := b.Node(0)
	single.Stop()
	other := b.AddNode()
	other.Start()
	b.run(other, "put", "key", "value")
	single.Launch("--join", other.Addr())
	b.Await(patience, "the node to stay out", func() error {
		if status, _ := single.Exec(cluster.Binary(t), "status"); !strings.Contains(status, "would drop") {
			return fmt.Errorf("got the status %s", status)
		}
		return nil
	})
	single.Stop()
	single.Start()
	b.AwaitMembers(patience, single)
	_, err := single.Exec("sh", "-c", cluster.Binary(t)+" export > before-join.json")
	cluster.Must(t, err)
	single.Stop()
	single.Wipe()
	single.Start("--join", other.Addr())
	b.AwaitMembers(patience)
	b.run(other, "import", "before-join.json", "--if-absent")
	b.wantIntact(other)
}

func TestAnUnreadableJournalOnASingleNode(t *testing.T) {
	t.Parallel()
	b := newBank(t, 1)
	n := b.Node(0)
	b.work(n)
	n.Kill()
	segments, err := filepath.Glob(filepath.Join(n.Data, "journal", "*"))
	cluster.Must(t, err)
	for _, segment := range segments {
		content, err := os.ReadFile(segment)
		cluster.Must(t, err)
		if used := len(strings.TrimRight(string(content), "\x00")); used > 10_000 {
			copy(content[used/2:], slices.Repeat([]byte{0xff}, 100))
			cluster.Must(t, os.WriteFile(segment, content, 0o600))
		}
	}
	n.Launch()
	b.run(n, "recover", "--accept-loss", "--yes")
	b.wantSuspect(n)
}

func TestUndoingAnAccidentalFlush(t *testing.T) {
	t.Parallel()
	b := newBank(t, 3)
	b.do(b.Node(0), "flushdb")
	b.run(b.Node(1), "restore", b.backup, "--db", "9", "--replace")
	b.wantIntact(b.Node(2))
}

func TestCorruptFilesOnAllMembers(t *testing.T) {
	t.Parallel()
	b := newBank(t, 3)
	n := b.Node(0)
	corrupt := func(name string) {
		b.Await(patience, "an idle database", func() error {
			before := b.run(n, "backup", filepath.Join(t.TempDir(), "idle"))
			b.AwaitConverged(patience)
			if after := b.run(n, "backup", filepath.Join(t.TempDir(), "idle")); digestOf(after) != digestOf(before) {
				return fmt.Errorf("it has changed from %s to %s", before, after)
			}
			return nil
		})
		for _, n := range b.Nodes() {
			n.Stop()
		}
		for _, n := range b.Nodes() {
			files, err := filepath.Glob(filepath.Join(n.Data, "keys", "*", name))
			if err != nil || len(files) != 1 {
				t.Fatalf("got the files %q, %v", files, err)
			}
			cluster.Must(t, os.WriteFile(files[0], []byte("corrupt"), 0o600))
			n.Launch()
		}
	}
	wantFailure := func(want string, args ...string) {
		b.Await(patience, "the failure of "+args[0], func() error {
			if output, err := n.Exec(cluster.Binary(t), args...); err == nil || !strings.Contains(output, want) {
				return fmt.Errorf("got %s, %v", output, err)
			}
			return nil
		})
	}
	incomplete := filepath.Join(t.TempDir(), "incomplete")

	corrupt("*,9,transfers*")
	wantFailure("no node could read 9/transfers", "backup", incomplete, "--yes")
	wantFailure("no node could read 9/transfers", "verify", incomplete)
	wantFailure("corrupt key 9/transfers", "db", "check", "9")
	b.do(n, "set", "transfers", b.do(n, "llen", "jobs"))
	b.wantIntact(n)
	if output := b.run(n, "restore", incomplete, "--db", "9", "--into", "8", "--yes"); !strings.Contains(output, "is incomplete") {
		t.Errorf("the restore does not say that the backup is incomplete: %s", output)
	}
	b.run(n, "db", "drop", "8", "--yes")

	corrupt("*,db,9*")
	wantFailure("The metadata record of database 9 is corrupt", "status")
	wantFailure("no node could read -/db/9", "backup", incomplete, "--yes")
	b.run(n, "db", "check", "9", "--repair")
	b.wantSuspect(n)
}

func digestOf(summary string) string {
	_, digest, _ := strings.Cut(summary, "digest")
	return digest
}
