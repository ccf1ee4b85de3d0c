package engine

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// touch writes a key with its current value, and returns the content type of the head that has the entry.
func (n *backupNode) touch(key string) string {
	n.t.Helper()
	n.must(n.d.Engine.Do(n.t.Context(), 9, func(tx *Tx) error {
		tx.Put("9/"+key, *tx.Get("9/" + key))
		return nil
	}))
	stored, _ := n.d.Store.LocalRecord(HeadKey(9))
	return stored.ContentType
}

func TestAHeadOmitsOnlyValuesThatAreRecords(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.must(n.set("long value", "long"))
		if got := n.touch("long"); got != HeadType {
			t.Errorf("before the write-back, the head has the type %s", got)
		}
		n.must(n.set("short", "short"))
		time.Sleep(time.Second)
		if got := n.touch("short"); got != HeadType {
			t.Errorf("with a value that MinOmitted excludes, the head has the type %s", got)
		}
		if got := n.touch("long"); got != OmittingHeadType {
			t.Errorf("with an unchanged value, the head has the type %s", got)
		}
		time.Sleep(time.Second)
		if stored, _ := n.d.Store.LocalRecord(HeadKey(9)); stored.ContentType != HeadType {
			t.Errorf("the head of an idle database has the type %s", stored.ContentType)
		}
	})
}

func TestSnapshotHasOmittedValues(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.must(n.set("old value", "a"))
		time.Sleep(time.Second)
		n.touch("a")
		n.wantSnapshot("a=old value", nil)
		n.touch("a")
		if report, err := n.d.Recovery.Check(t.Context(), 9, false); err != nil || len(report.Corrupt) > 0 {
			t.Errorf("the check returned %+v, %v", report, err)
		}
	})
}

func TestAPinnedHeadDoesNotOmitAValueThatItsBackupLacks(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		values := []string{"1st value", "2nd value"}
		n.wantSnapshot("a=2nd value", func() {
			n.must(n.set(values[0], "a"))
			values = values[1:]
			time.Sleep(time.Second) // for the write-back
			n.touch("a")
		})
	})
}

func TestAnEntryWhoseValueIsLostAffectsOnlyItsKey(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		ctx := t.Context()
		_, err := n.UpdateHead(ctx, HeadKey(9), nil, func(current record) (record, bool) {
			base, _ := DecodeHead(current, nil)
			h := base.Successor(randomID(), 1)
			h.Stamp++
			h.Keys = 2
			h.Entries = map[string]*Entry{
				"9/lost":  {Stamp: h.Stamp, Writer: 1, Omitted: Omission{Since: 1, Size: 9}},
				"9/other": {Stamp: h.Stamp, Writer: 1, Value: []byte("other")},
			}
			return h.Record(), true
		})
		n.must(err)
		time.Sleep(5 * time.Second)
		if n.d.Store.IsStored("9/lost") || !n.d.Store.IsStored("9/other") {
			t.Error("want a write-back of only the entry with a value")
		}
		err = n.d.Engine.Do(ctx, 9, func(tx *Tx) error {
			tx.Get("9/lost")
			return nil
		})
		if err == nil {
			t.Error("the key without a value can be read")
		}
		n.must(n.set("new", "lost"))
		n.wantSnapshot("lost=new other=other", nil)
	})
}

// fixedMajority is a coordinator whose majority has the given records.
type fixedMajority struct {
	Coordinator
	newest []record
}

func (m fixedMajority) Confirm(context.Context, []replication.KeyVersion, int64) ([]record, []keyVersion, error) {
	return m.newest, nil, nil
}

// All values have the same size, so only their stamps distinguish them.
func TestFetchOmittedAcceptsOnlyTheOmittedValue(t *testing.T) {
	const key = "9/key"
	omitting := &Entry{Stamp: 30, Omitted: Omission{Since: 20, Size: 5}}
	at := func(stamp int64, value string) []record {
		return []record{(&Entry{Stamp: stamp, Value: []byte(value)}).Record(key)}
	}
	for name, c := range map[string]struct {
		local, majority []record
		want            string
		wantErr         error
	}{
		"current local record":   {local: at(20, "right"), want: "right"},
		"renewed local record":   {local: at(30, "right"), want: "right"},
		"stale local record":     {local: at(19, "stale"), majority: at(20, "right"), want: "right"},
		"newer local record":     {local: at(31, "newer"), majority: at(25, "right"), want: "right"},
		"stale majority":         {local: at(19, "stale"), majority: at(19, "stale"), wantErr: errUnreadableKey(key)},
		"newer majority":         {local: at(19, "stale"), majority: at(31, "newer"), wantErr: errReplaced},
		"majority without a key": {local: at(19, "stale"), wantErr: errUnreadableKey(key)},
	} {
		withBackupNode(t, func(t *testing.T, n *backupNode) {
			_, _, err := n.Node.WriteBack(t.Context(), c.local, replication.LevelQuorum)
			n.must(err)
			s := &storage{n.d.Store, &engineConfig{Coordinator: fixedMajority{newest: c.majority}}}
			got, err := s.fetchOmitted(t.Context(), key, omitting)
			if string(got) != c.want || fmt.Sprint(err) != fmt.Sprint(c.wantErr) {
				t.Errorf("%s: got %q, %v, want %q, %v", name, got, err, c.want, c.wantErr)
			}
		})
	}
}
