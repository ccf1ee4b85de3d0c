package engine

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

var anyEntry = rapid.Custom(func(t *rapid.T) *entry {
	e := &entry{
		stamp:       rapid.Int64().Draw(t, "stamp"),
		sequence:    rapid.Uint64().Draw(t, "sequence"),
		writer:      rapid.Uint64().Draw(t, "writer"),
		isDeleted:   rapid.Bool().Draw(t, "isDeleted"),
		cause:       version.Cause(rapid.IntRange(0, int(version.ByRename)).Draw(t, "cause")),
		contentType: rapid.String().Draw(t, "contentType"),
		value:       rapid.SliceOf(rapid.Byte()).Draw(t, "value"),
		ends:        rapid.Int64().Draw(t, "ends"),
	}
	if rapid.Bool().Draw(t, "isOmitted") {
		e.value = nil
		e.omitted = omission{rapid.Int64Min(1).Draw(t, "since"), rapid.Int64().Draw(t, "size")}
	}
	return e
})

var anyHold = rapid.Custom(func(t *rapid.T) hold {
	return hold{
		id:       HoldID(rapid.Uint64Min(1).Draw(t, "id")),
		key:      rapid.String().Draw(t, "key"),
		due:      rapid.Int64().Draw(t, "due"),
		ends:     rapid.Int64().Draw(t, "ends"),
		elements: rapid.SliceOf(rapid.Byte()).Draw(t, "elements"),
	}
})

var anyHead = rapid.Custom(func(t *rapid.T) *head {
	h := &head{
		control:  rapid.Make[control]().Draw(t, "control"),
		sequence: rapid.Uint64().Draw(t, "sequence"),
		stamp:    rapid.Int64().Draw(t, "stamp"),
		writer:   rapid.Uint64().Draw(t, "writer"),
		lineage:  rapid.SliceOfN(rapid.Uint64Min(1), 1, recentHeads).Draw(t, "lineage"),
		entries:  rapid.MapOf(rapid.String(), anyEntry).Draw(t, "entries"),
		holds:    rapid.SliceOf(anyHold).Draw(t, "holds"),
	}
	h.State = rapid.SampledFrom([]State{Creating, Cancelled, Ready, Restoring, Dropping}).Draw(t, "state")
	return h
})

func checkRoundTrip(t rapid.TB, h *head) {
	got, err := decodeHead(h.record(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(h, got, cmp.AllowUnexported(head{}, entry{}, omission{}, hold{}), cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("the decoded head differs:\n%s", diff)
	}
	if known, _ := decodeHead(h.record(), h); known != h {
		t.Fatal("a known head was decoded again")
	}
	if other := h.successor(^h.id(), 0); other.id() != 0 {
		if decoded, _ := decodeHead(other.record(), h); decoded.id() != other.id() {
			t.Fatal("a successor was mistaken for the known head")
		}
	}
}

func TestHeadRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) { checkRoundTrip(t, anyHead.Draw(t, "head")) })
}

func TestInvalidHeadIsRejected(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		value := anyHead.Draw(t, "head").record().Value
		for name, r := range map[string]record{
			"truncated":    {ContentType: headType, Value: value[:rapid.IntRange(0, len(value)-1).Draw(t, "length")]},
			"extended":     {ContentType: headType, Value: append(value, 0)},
			"other format": {ContentType: headType + "0", Value: value},
		} {
			if _, err := decodeHead(r, nil); !errors.Is(err, replication.ErrDamaged) {
				t.Fatalf("%s: got %v, want ErrDamaged", name, err)
			}
		}
	})
}

func FuzzDecodeHead(f *testing.F) {
	for i := range 4 {
		f.Add(anyHead.Example(i).record().Value)
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		if h, err := decodeHead(record{ContentType: headType, Value: value}, nil); err == nil {
			checkRoundTrip(t, h)
		}
	})
}
