package engine

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
)

// touch writes a key with its current value, and returns the content type of the head that has the entry.
func (n *backupNode) touch(key string) string {
	n.t.Helper()
	n.must(n.Engine.Do(n.t.Context(), 9, func(tx *Tx) error {
		tx.Put("9/"+key, *tx.Get("9/" + key))
		return nil
	}))
	stored, _ := n.Store.LocalRecord(head.Key(9))
	return stored.ContentType
}

func TestAHeadOmitsOnlyValuesThatAreRecords(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		// A calm database writes back immediately. After this commit, the next entry waits for writeBackDelay.
		n.must(n.set("short", "short"))
		synctest.Wait()
		n.must(n.set("long value", "long"))
		synctest.Wait()
		if got := n.touch("long"); got != head.Type {
			t.Errorf("before the write-back, the head has the type %s", got)
		}
		time.Sleep(time.Second)
		if got := n.touch("short"); got != head.Type {
			t.Errorf("with a value that MinOmitted excludes, the head has the type %s", got)
		}
		if got := n.touch("long"); got != head.OmittingType {
			t.Errorf("with an unchanged value, the head has the type %s", got)
		}
		time.Sleep(time.Second)
		if stored, _ := n.Store.LocalRecord(head.Key(9)); stored.ContentType != head.Type {
			t.Errorf("the head of an idle database has the type %s", stored.ContentType)
		}
	})
}

// fixedMajority is a coordinator whose majority has the given records.
type fixedMajority struct {
	store.Coordinator
	newest []record
}

func (m fixedMajority) Confirm(context.Context, []replication.KeyVersion, int64) ([]record, []keyVersion, error) {
	return m.newest, nil, nil
}

// All values have the same size, so only their stamps distinguish them.
func TestFetchOmittedAcceptsOnlyTheOmittedValue(t *testing.T) {
	const key = "9/key"
	omitting := &head.Entry{Stamp: 30, Omitted: head.Omission{Since: 20, Size: 5}}
	at := func(stamp int64, value string) []record {
		return []record{(&head.Entry{Stamp: stamp, Value: []byte(value)}).Record(key)}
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
			s := &storage{n.Store, &config{Coordinator: fixedMajority{newest: c.majority}}}
			got, err := s.fetchOmitted(t.Context(), key, omitting)
			if string(got) != c.want || fmt.Sprint(err) != fmt.Sprint(c.wantErr) {
				t.Errorf("%s: got %q, %v, want %q, %v", name, got, err, c.want, c.wantErr)
			}
		})
	}
}

func TestTheWriteBackOfALargeOmittedValueIsARenewal(t *testing.T) {
	const key = "9/key"
	value := make([]byte, largeWriteBack)
	omitting := &head.Entry{Stamp: 30, Value: value, Omitted: head.Omission{Since: 20, Size: largeWriteBack}}
	for name, c := range map[string]struct {
		local head.Entry
		want  bool
	}{
		"current local record": {head.Entry{Stamp: 20, Value: value}, true},
		"renewed local record": {head.Entry{Stamp: 30, Value: value}, false},
		"stale local record":   {head.Entry{Stamp: 19, Value: append([]byte{1}, value[1:]...)}, false},
	} {
		withBackupNode(t, func(t *testing.T, n *backupNode) {
			_, _, err := n.Node.WriteBack(t.Context(), []record{c.local.Record(key)}, replication.LevelQuorum)
			n.must(err)
			f := &flight{records: []record{omitting.Record(key)}}
			h := &head.Head{Entries: map[string]*head.Entry{key: omitting}}
			if got := f.addValues(t.Context(), h, n.Engine.store)[0].IsRenewal(); got != c.want {
				t.Errorf("%s: got a renewal: %t, want %t", name, got, c.want)
			}
		})
	}
}
