package head

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	_ "github.com/protocol7/snakes/test/support/seed" // fixes the seed of property tests
)

var anyEntry = rapid.Custom(func(t *rapid.T) *Entry {
	e := &Entry{
		Stamp:       rapid.Int64().Draw(t, "stamp"),
		Sequence:    rapid.Uint64().Draw(t, "sequence"),
		Writer:      rapid.Uint64().Draw(t, "writer"),
		IsDeleted:   rapid.Bool().Draw(t, "isDeleted"),
		Cause:       version.Cause(rapid.IntRange(0, int(version.ByRename)).Draw(t, "cause")),
		ContentType: rapid.String().Draw(t, "contentType"),
		Value:       rapid.SliceOf(rapid.Byte()).Draw(t, "value"),
		Ends:        rapid.Int64().Draw(t, "ends"),
	}
	if rapid.Bool().Draw(t, "isOmitted") {
		e.Value = nil
		e.Omitted = Omission{rapid.Int64Min(1).Draw(t, "since"), rapid.Int64().Draw(t, "size")}
	}
	return e
})

var anyHold = rapid.Custom(func(t *rapid.T) Hold {
	return Hold{
		ID:       HoldID(rapid.Uint64Min(1).Draw(t, "id")),
		Key:      rapid.String().Draw(t, "key"),
		Due:      rapid.Int64().Draw(t, "due"),
		Ends:     rapid.Int64().Draw(t, "ends"),
		Elements: rapid.SliceOf(rapid.Byte()).Draw(t, "elements"),
	}
})

var anyHead = rapid.Custom(func(t *rapid.T) *Head {
	h := &Head{
		Control:  rapid.Make[Control]().Draw(t, "control"),
		Sequence: rapid.Uint64().Draw(t, "sequence"),
		Stamp:    rapid.Int64().Draw(t, "stamp"),
		Writer:   rapid.Uint64().Draw(t, "writer"),
		Lineage:  rapid.SliceOfN(rapid.Uint64Min(1), 1, recentHeads).Draw(t, "lineage"),
		Entries:  rapid.MapOf(rapid.String(), anyEntry).Draw(t, "entries"),
		Holds:    rapid.SliceOf(anyHold).Draw(t, "holds"),
	}
	h.State = rapid.SampledFrom([]State{Creating, Cancelled, Ready, Restoring, Dropping}).Draw(t, "state")
	return h
})

func checkRoundTrip(t rapid.TB, h *Head) {
	got, err := Decode(h.Record(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(h, got, cmp.AllowUnexported(Head{}, Entry{}, Omission{}, Hold{}), cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("the decoded head differs:\n%s", diff)
	}
	if known, _ := Decode(h.Record(), h); known != h {
		t.Fatal("a known head was decoded again")
	}
	if other := h.Successor(^h.ID(), 0); other.ID() != 0 {
		if decoded, _ := Decode(other.Record(), h); decoded.ID() != other.ID() {
			t.Fatal("a successor was mistaken for the known head")
		}
	}
}

func TestHeadRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) { checkRoundTrip(t, anyHead.Draw(t, "head")) })
}

func TestInvalidHeadIsRejected(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		value := anyHead.Draw(t, "head").Record().Value
		for name, r := range map[string]replication.Record{
			"truncated":    {ContentType: Type, Value: value[:rapid.IntRange(0, len(value)-1).Draw(t, "length")]},
			"extended":     {ContentType: Type, Value: append(value, 0)},
			"other format": {ContentType: Type + "0", Value: value},
		} {
			if _, err := Decode(r, nil); !errors.Is(err, replication.ErrDamaged) {
				t.Fatalf("%s: got %v, want ErrDamaged", name, err)
			}
		}
	})
}

func FuzzDecodeHead(f *testing.F) {
	for i := range 4 {
		f.Add(anyHead.Example(i).Record().Value)
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		if h, err := Decode(replication.Record{ContentType: Type, Value: value}, nil); err == nil {
			checkRoundTrip(t, h)
		}
	})
}
