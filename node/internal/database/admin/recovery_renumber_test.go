package admin

import (
	"errors"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/longname"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	_ "github.com/protocol7/snakes/test/support/seed"
)

func TestRenumberingGivesALongKeyTheKeyThatClientsUse(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := Renumbering{From: 100, To: rapid.SampledFrom([]int{0, 10, 200, 9999}).Draw(t, "to")}
		name := rapid.StringN(0, 40, -1).Draw(t, "start")
		for !isShortened(longname.KeyOf("100/" + name)) {
			name += "x"
		}
		name += strings.Repeat("é", rapid.IntRange(0, 2).Draw(t, "excess"))
		old := longname.KeyOf("100/" + name)
		want := longname.KeyOf(head.Prefix(n.To) + name)

		saved, err := n.Database(backup.AtomicDatabase{Number: 100, Holds: []backup.Hold{{Key: old}}})
		if err != nil {
			t.Fatal(err)
		}
		oldRecord, _ := longname.RecordKey(old)
		wantRecord, _ := longname.RecordKey(want)
		if got, err := n.Record(record{Key: oldRecord, Value: []byte("100/" + name)}); err != nil || got.Key != wantRecord {
			t.Fatalf("got the name record %q, %v, want %q", got.Key, err, wantRecord)
		}
		got, err := n.Record(record{Key: old})
		n.FinishHolds(&saved)
		if err != nil || got.Key != want || saved.Holds[0].Key != want || n.Nameless() != 0 {
			t.Fatalf("got %q, %v, the hold %q and %d without a name, want %q", got.Key, err, saved.Holds[0].Key, n.Nameless(), want)
		}
	})
}

func TestRenumberingMovesPagesMarkersAndHolds(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		for range 2 { // the first list becomes garbage
			n.must(n.run(putList("9/list", 5)))
		}
		n.must(n.run(func(tx *engine.Tx) { tx.Hold("9/popped", make([]byte, largeHold), 0) }))
		records, databases := n.snapshot(nil)
		n.must(n.Catalogue.Drop(t.Context(), 9, true))

		move := Renumbering{From: 9, To: 10}
		_, err := n.Catalogue.Create(t.Context(), 10, head.Settings{})
		n.must(err)
		for i := range records {
			records[i], err = move.Record(records[i])
			n.must(err)
		}
		saved, err := move.Database(databases[0])
		n.must(err)
		r, err := n.Recovery.BeginRestore(t.Context(), 10, false)
		n.must(err)
		n.must(r.Write(t.Context(), records))
		n.must(r.Finish(t.Context(), &saved, false))
		time.Sleep(5 * time.Second)
		report, err := n.Recovery.Check(t.Context(), 10, false)
		n.must(err)
		if report.Keys != 2 || report.Pages != 5 || report.CorruptKeys != 0 || len(n.StoredKeys("-/page/")) != 5 {
			t.Errorf("got %+v and the pages %q", report, n.StoredKeys("-/page/"))
		}
		if _, err := move.Record(record{Key: "9/" + strings.Repeat("k", 253)}); !errors.Is(err, errkind.ErrDatabaseState) {
			t.Errorf("got %v for a key that becomes too long", err)
		}
	})
}
