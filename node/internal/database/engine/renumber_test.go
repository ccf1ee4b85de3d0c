package engine

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/database/longname"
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
		want := longname.KeyOf(Prefix(n.To) + name)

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
