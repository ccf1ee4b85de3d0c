package errkind

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/replication"
)

func TestKindsHaveNamesAndTexts(t *testing.T) {
	names := make(map[string]bool)
	for _, k := range append([]Kind{internal}, kinds...) {
		if k.wireName == "" || names[k.wireName] {
			t.Errorf("kind %q: empty or there twice", k.wireName)
		}
		names[k.wireName] = true
		if k.Class == 0 || k.Code == "" || k.Title == "" || k.cause == nil {
			t.Errorf("kind %q lacks class, code, title or cause", k.wireName)
		}
	}
}

// The message does not depend on which node coordinates the write.
func TestWritesThatDisksRefuseSayWhichAndWhatToDo(t *testing.T) {
	full, failed := replication.ErrDiskFull, replication.ErrReadOnly
	for _, row := range []struct {
		need   int
		causes [3]error // of a, b and c
		class  Class
		want   string
	}{
		{2, [3]error{nil, full, full}, NoSpace, "This request needs 2 of 3 members, and 1 can store it: the disks of b and c are full. Nothing was written. " +
			"Free disk space on b and c, or delete keys. Writes then resume automatically. Until then, the other members accept the write with ?w=1."},
		{2, [3]error{failed, nil, failed}, Unavailable, "This request needs 2 of 3 members, and 1 can store it: the disks of a and c failed. Nothing was written. " +
			"Check the kernel logs on a and c for disk errors. Then restart the nodes. Until then, the other members accept the write with ?w=1."},
		{2, [3]error{failed, full, full}, NoSpace, "This request needs 2 of 3 members, and 0 can store it: the disks of b and c are full, and that of a failed. Nothing was written. " +
			"Free disk space on b and c, or delete keys. Writes then resume automatically. Check the kernel log on a for disk errors. Then restart the node."},
		{3, [3]error{failed, nil, nil}, Unavailable, "This request needs 3 of 3 members, and 2 can store it: the disk of a failed. Nothing was written. " +
			"Check the kernel log on a for disk errors. Then restart the node. Until then, the other members accept the write with ?w=quorum."},
		{3, [3]error{full, nil, nil}, NoSpace, "This request needs 3 of 3 members, and 2 can store it: the disk of a is full. Nothing was written. " +
			"Free disk space on a, or delete keys. Writes then resume automatically. Until then, the other members accept the write with ?w=quorum."},
	} {
		for self := range row.causes {
			e := &replication.QuorumError{Need: row.need, Alive: 3, Known: 3, Written: replication.WrittenNo}
			for i, err := range row.causes {
				if err != nil {
					e.Causes = append(e.Causes, replication.Cause{Name: string(rune('a' + i)), Self: i == self, Err: err})
				}
			}
			if k := Of(e); k.Class != row.class || Detail(e) != row.want {
				t.Errorf("at %d: got %d %s\nwant %d %s", self, k.Class, Detail(e), row.class, row.want)
			}
		}
	}
}

func TestQuorumDetailsSayWhatHappenedAndWhatCanPass(t *testing.T) {
	const no, unknown = replication.WrittenNo, replication.WrittenUnknown
	for _, row := range []struct {
		need, alive, known, acks int
		written                  replication.Written
		want                     string
	}{
		{2, 1, 3, 0, no, "This request needs 2 of 3 members; 1 is alive. Nothing was written. Retry, or lower the consistency level with ?w=1."},
		{3, 2, 3, 0, no, "This request needs 3 of 3 members; 2 are alive. Nothing was written. Retry, or lower the consistency level with ?w=quorum."},
		{5, 4, 5, 0, no, "This request needs 5 of 5 members; 4 are alive. Nothing was written. Retry, or lower the consistency level with ?w=4."},
		{5, 3, 5, 0, "", "This request needs 5 of 5 members; 3 can respond. Retry, or lower the consistency level with ?r=quorum."},
		{1, 0, 1, 0, "", "This request needs 1 of 1 member; 0 can respond. Retry."},
		{2, 3, 3, 0, "", "This request needs 2 of 3 members; 3 are alive and 0 responded in time. Retry."},
		{2, 3, 3, 1, "", "This request needs 2 of 3 members; 3 are alive and 1 responded in time. Retry, or lower the consistency level with ?r=1."},
		{3, 3, 3, 2, unknown, "This request needs 3 of 3 members; 3 are alive and 2 responded in time. Some members may have stored the write, so it may become visible later. " +
			"Retry, or lower the consistency level with ?w=quorum."},
		{3, 2, 3, 1, unknown, "This request needs 3 of 3 members; 2 are alive and 1 responded in time. Some members may have stored the write, so it may become visible later. " +
			"Retry, or lower the consistency level with ?w=quorum."},
	} {
		e := &replication.QuorumError{Need: row.need, Alive: row.alive, Known: row.known, Acks: row.acks, Written: row.written}
		if got := describeQuorum(e, true); got != row.want {
			t.Errorf("%+v:\ngot  %s\nwant %s", row, got, row.want)
		}
	}
	const ended = "This value has expired, and only a majority can determine whether it was deleted or renewed. " +
		"This request needs 2 of 3 members; 1 can respond and 1 responded in time. Retry."
	if got := describeQuorum(&replication.QuorumError{Need: 2, Alive: 1, Known: 3, Acks: 1, JustExpired: true}, true); got != ended {
		t.Errorf("a value whose time is up: got %s\nwant %s", got, ended)
	}
	const overtaken = "The outcome of this write is unknown, because another client may have changed the key concurrently through another node. " +
		"Read the key before you retry."
	if got := describeQuorum(&replication.QuorumError{Need: 2, Alive: 3, Known: 3, Acks: 2, Written: unknown, Conditional: true}, true); got != overtaken {
		t.Errorf("a conditional write with a quorum: got %s\nwant %s", got, overtaken)
	}
}

func TestAQuorumErrorNamesASaturatedDisk(t *testing.T) {
	for isSelf, want := range map[bool]string{
		true:  "Nothing was written. The disk of a is saturated or stalled. Reduce the load, or add IOPS. Retry.",
		false: "If a is running, its disk may be saturated. Missing: a. Start them if they have stopped, or retry.",
	} {
		e := &replication.QuorumError{Need: 2, Alive: 2, Known: 2, Written: replication.WrittenNo}
		e.Receipt.Missing = []string{"a"}
		e.Causes = []replication.Cause{{Name: "a", Self: isSelf, Err: replication.ErrResponseTimeout}}
		if got := Detail(e); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want it to end with %q", got, want)
		}
	}
}

func TestAQuorumErrorReportsAFullQueueAsOverload(t *testing.T) {
	e := &replication.QuorumError{Need: 2, Alive: 2, Known: 3, Acks: 1, Written: replication.WrittenUnknown}
	e.Receipt.Missing = []string{"b", "c"}
	e.Causes = []replication.Cause{{Name: "b", Err: replication.ErrQueueFull}}
	const want = "This node is overloaded: its queue for b is full. Reduce the load. Missing: c. Start them"
	if got := Detail(e); !strings.Contains(got, want) {
		t.Errorf("got %q, want it to contain %q", got, want)
	}
}

func TestAFailedReadNamesAFullDisk(t *testing.T) {
	e := &replication.QuorumError{Need: 2, Alive: 2, Known: 2, Acks: 1}
	e.Receipt.Missing = []string{"a"}
	e.Causes = []replication.Cause{{Name: "a", Err: replication.ErrDiskFull}}
	const want = "Free disk space on a, which must store a record for this read. Retry"
	if got := Detail(e); !strings.Contains(got, want) {
		t.Errorf("got %q, want it to contain %q", got, want)
	}
}

func TestAnUnknownTimeIsNotReportedAsMissingMembers(t *testing.T) {
	const cause = "This node cannot determine whether the value has expired, " +
		"because it has compared its clock with too few members."
	const advice = " Retry, or use another node. If the error persists, synchronize the clocks."
	for written, want := range map[replication.Written]string{
		"":                    cause + advice,
		replication.WrittenNo: cause + " Nothing was written." + advice,
	} {
		err := &replication.QuorumError{
			Need: 2, Alive: 3, Known: 3, Acks: 2, Written: written, Err: replication.ErrClusterTimeUnknown,
		}
		if got := Detail(err); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		if !IsRetryable(err, written != "") {
			t.Errorf("%q is not retryable", want)
		}
	}
}

func TestAJoiningNodeSuggestsALevelOnlyWhereOneCanBeChosen(t *testing.T) {
	with, without := Detail(replication.ErrNotReady), DetailWithoutLevel(replication.ErrNotReady)
	if !strings.Contains(with, "r=1") || strings.Contains(without, "r=1") {
		t.Errorf("got %q and %q, want a level only in the first", with, without)
	}
}
