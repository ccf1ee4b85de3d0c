package node

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/cluster/aside"
	"github.com/protocol7/snakes/node/internal/cluster/lifecycle"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// The records that only a removed node has may be older than deletes whose tombstones were
// collected.
func TestRemovedNodeRejoinsWithANewIDAndArchivesItsData(t *testing.T) {
	t.Parallel()
	a, b, c := runThree(t, Config{})
	id, data := c.id, c.cfg.Data
	for _, n := range []*running{a, b, c} {
		n.Stop(t)()
	}
	c = run(t, Config{Name: "c", Data: data})
	if got := c.Ask(t, "PUT", "/only?w=1", "here"); got != "201" {
		t.Fatal(got)
	}
	c.Stop(t)()
	a, b = run(t, Config{Name: "a", Data: a.cfg.Data, Port: a.endpoint.port}), run(t, Config{Name: "b", Data: b.cfg.Data, Port: b.endpoint.port})
	nodetest.AwaitStates(t, "3: alive alive failed", a, b)
	if got := a.Ask(t, "DELETE", "/-/members/c", ""); got != "204" {
		t.Fatal(got)
	}

	end := serve(t, Config{Name: "c", Data: data, Port: c.endpoint.port})
	await(t, "c to be ready", func() bool { return strings.HasPrefix(nodetest.Ask(t, c.Address(), "GET", "/-/ready", ""), "200") })
	for _, n := range []*running{a, b} {
		if got := n.Ask(t, "GET", "/only?r=1", ""); !strings.HasPrefix(got, "404 ") {
			t.Errorf("%s has what only the removed node had: %s", n.Name(), got)
		}
		if lost, err := n.store.Range(replication.Span{Prefix: "-/lost/", Limit: 10}); err != nil || len(lost.Entries) != 1 {
			t.Errorf("c is ready, and %s has %d values that only c had, %v, want one beside its key", n.Name(), len(lost.Entries), err)
		}
		if got := n.Ask(t, "GET", "/-/conflicts/only", ""); !strings.Contains(got, `"value":"here"`) {
			t.Errorf("%s does not have what only the removed node had beside its key: %s", n.Name(), got)
		}
	}
	nodetest.AwaitStates(t, "3: alive alive alive", a, b)
	if err := end(); err != nil {
		t.Errorf("serve: %v", err)
	}
	if found, err := filepath.Glob(filepath.Join(data, "aside", "*-removed", "keys", "*", "only")); err != nil || len(found) != 1 {
		t.Errorf("what only the removed node had: got %v, %v in the data set aside, want one file", found, err)
	}
	if got, err := os.ReadFile(filepath.Join(data, "node")); err != nil || strings.TrimSpace(string(got)) == id {
		t.Errorf("node id: got %s, %v, want another one", got, err)
	}
}

func TestMergingAnArchiveBlocksReadinessAndLeave(t *testing.T) {
	t.Parallel()
	a, _ := runTwo(t, Config{})
	await(t, "ready", func() bool { return strings.HasPrefix(a.Ask(t, "GET", "/-/ready", ""), "200") })
	a.merger.IsMerged.Store(false)
	if err := a.Leave(); !errors.Is(err, replication.ErrNotReady) {
		t.Errorf("leave: got %v, want ErrNotReady", err)
	}
	if got := a.Ask(t, "GET", "/-/ready", ""); !strings.HasPrefix(got, "503") || !strings.Contains(got, "[-] synced: this node is still replicating") {
		t.Errorf("ready: got %s", got)
	}
}

func TestNewNodeHasNoArchiveToMerge(t *testing.T) {
	t.Parallel()
	n, err := Open(Config{Data: t.TempDir(), Bind: loopback})
	if err != nil {
		t.Fatal(err)
	}
	defer n.close()
	if !n.merger.IsMerged.Load() {
		t.Error("before it runs, it says that it still writes what was set aside")
	}
}

// Otherwise a supervisor would restart the process, and archiving would start over.
func TestNodeRespondsWhileItArchivesItsData(t *testing.T) {
	t.Parallel()
	n, err := Open(Config{Data: t.TempDir(), Bind: loopback})
	if err != nil {
		t.Fatal(err)
	}
	entered, release := make(chan struct{}), make(chan struct{})
	n.store.RefuseConflicts(func(version.Version, version.Version) bool { close(entered); <-release; return false })
	go n.store.Apply([]replication.Record{{Key: "foo", Version: numbered(1)}, {Key: "foo", Version: numbered(2)}})
	<-entered // the store waits for operations in progress
	n.restart.archive = &disk.ArchiveOptions{Reason: lifecycle.ReasonRemoved}
	closed := make(chan error, 1)
	go func() { closed <- n.close() }()
	await(t, "healthy", func() bool {
		return strings.HasPrefix(nodetest.Ask(t, n.endpoint.address, "GET", "/-/healthy", ""), "200")
	})
	for _, path := range []string{"/-/ready", "/foo"} {
		if got := nodetest.Ask(t, n.endpoint.address, "GET", path, ""); !strings.HasPrefix(got, "503") || !strings.Contains(got, "is archiving its data") {
			t.Errorf("GET %s: got %s, want 503 and why", path, got)
		}
	}
	close(release)
	if err := <-closed; err != nil || !n.restart.isArchived.Load() {
		t.Errorf("got %v, set archive: %v", err, n.restart.isArchived.Load())
	}
	l, err := net.Listen("tcp", n.endpoint.address)
	if err != nil {
		t.Fatalf("the port is not free for the node that begins anew: %v", err)
	}
	_ = l.Close()
}

func TestServeReturnsFatalErrors(t *testing.T) {
	a := run(t, Config{})
	if err := Serve(t.Context(), Config{Data: a.cfg.Data}); err == nil || !strings.Contains(err.Error(), a.cfg.Data) {
		t.Errorf("a directory in use: got %v", err)
	}
	var usage *UsageError
	if err := Serve(t.Context(), Config{Data: t.TempDir(), Port: -1}); !errors.As(err, &usage) {
		t.Errorf("a bad port: got %v, want a UsageError", err)
	}
	for _, err := range []error{membership.ErrDuplicateID, errors.New("port is gone"), nil} {
		n := newNode(Config{})
		n.restart.isServed = true
		if n.planArchive(err); n.restart.archive != nil {
			t.Errorf("%v: data is set aside", err)
		}
	}
	n := newNode(Config{})
	n.restart.isServed = true
	n.isLeaving.Store(true)
	if n.planArchive(membership.ErrRemoved); n.restart.archive != nil {
		t.Error("a node that leaves sets its data aside; it is to end")
	}
}

// archiveOf returns a node that is opened but does not run, with an archive of that many records under keys "old0", "old1",
// ..., of which the node has seen the first.
func archiveOf(t *testing.T, reason string, records int) (*Node, disk.Archive) {
	t.Helper()
	dir := t.TempDir()
	store, err := disk.Open(disk.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	var old []replication.Record
	for i := range records {
		old = append(old, replication.Record{Key: fmt.Sprint("old", i), Version: numbered(uint64(i + 1)), Value: []byte("old")})
	}
	for _, outcome := range store.Apply(old) {
		if outcome.Err != nil {
			t.Fatal(outcome.Err)
		}
	}
	if _, err := store.Archive(disk.ArchiveOptions{Reason: reason}); err != nil {
		t.Fatal(err)
	}
	n, err := Open(Config{Data: dir})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.close(); err != nil {
			t.Error(err)
		}
	})
	if out := n.replication.Replica.Write(old[:1]); out[0].Err != nil {
		t.Fatal(out[0].Err)
	}
	archives, err := n.store.Archives()
	if err != nil || len(archives) != 1 {
		t.Fatalf("got archives %v, %v, want one", archives, err)
	}
	return n, archives[0]
}

// In all other cases, such records are kept as conflicting values.
func TestArchiveRecordsAreRewrittenOnlyAfterARollback(t *testing.T) {
	const records = aside.MaxBatchRecords + 50 // more than one batch
	for reason, want := range map[string]int{lifecycle.ReasonRolledBack: records, lifecycle.ReasonRemoved: 1} {
		n, archive := archiveOf(t, reason, records)
		if err := n.merger.Merge(t.Context(), archive); err != nil {
			t.Fatal(err)
		}
		if got := n.store.Len(); got != want {
			t.Errorf("%s: got %d keys, want %d", reason, got, want)
		}
		lost, err := n.store.Range(replication.Span{Prefix: "-/lost/", Limit: records})
		if err != nil || len(lost.Entries) != records-want {
			t.Errorf("%s: %d values are kept beside their keys, %v, want %d", reason, len(lost.Entries), err, records-want)
		}
		if archives, err := n.store.Archives(); err != nil || !archives[0].Settled {
			t.Errorf("%s: got %v, %v, want it settled", reason, archives, err)
		}
	}
}

func TestArchiveIsNotSettledBeforeItsRecordsAreWritten(t *testing.T) {
	n, archive := archiveOf(t, lifecycle.ReasonRolledBack, 3)
	full := errors.New("no room")
	n.replication.Replica.Freeze(full)
	if err := n.merger.Merge(t.Context(), archive); !errors.Is(err, full) {
		t.Errorf("got %v, want %v", err, full)
	}
	if archives, err := n.store.Archives(); err != nil || archives[0].Settled {
		t.Errorf("got %v, %v, want it not settled", archives, err)
	}
}

func TestArchiveMergeSkipsACorruptRecord(t *testing.T) {
	n, archive := archiveOf(t, lifecycle.ReasonRolledBack, 3)
	files, err := filepath.Glob(filepath.Join(n.cfg.Data, archive.Path, "keys", "*", "old1"))
	if err != nil || len(files) != 1 {
		t.Fatalf("got %v, %v", files, err)
	}
	if err := os.WriteFile(files[0], []byte("nonsense"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := n.merger.Merge(t.Context(), archive); err != nil {
		t.Error(err)
	}
	if got := n.store.Len(); got != 2 {
		t.Errorf("got %d keys, want the 2 that can be read", got)
	}
}

func TestLeaveAndAcceptLossExplainTheirRejection(t *testing.T) {
	joining := run(t, Config{Join: []string{"127.0.0.1:1"}})
	if err := errors.Join(joining.Leave(), joining.AcceptLoss()); !errors.Is(err, replication.ErrNotReady) {
		t.Errorf("while joining: got %v, want ErrNotReady", err)
	}
	if err := joining.Leave(); !strings.Contains(fmt.Sprint(err), "has not joined a cluster yet, so it cannot leave") {
		t.Errorf("leave while joining: got %v, want that there is nothing to leave", err)
	}
	alone := run(t, Config{})
	if err := alone.Leave(); !errors.Is(err, membership.ErrLastMember) {
		t.Errorf("the last member: got %v, want ErrLastMember", err)
	}
	await(t, "synced", alone.replication.Syncer.Synced)
	if err := alone.AcceptLoss(); !errors.Is(err, errkind.ErrSynced) {
		t.Errorf("repair of a synced node: got %v, want errSynced", err)
	}
	if got := alone.Ask(t, "PUT", "/foo", "bar"); got != "201" {
		t.Errorf("put: got %q, want 201 as before", got)
	}
}
