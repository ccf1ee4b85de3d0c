package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/longname"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
	"github.com/protocol7/snakes/replication/storetest"
)

func TestACoveredPageHasTheFirstLiveKeys(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var store storetest.Memory
		h := &head.Head{State: head.Ready, Floor: 1, Entries: make(map[string]*head.Entry)}
		var live []string
		for i := range rapid.IntRange(0, 30).Draw(t, "keys") {
			key := fmt.Sprintf("9/%02d", i)
			stored := rapid.SampledFrom([]string{"nothing", "value", "tombstone", "flushed"}).Draw(t, "record")
			if stored != "nothing" {
				r := record{Key: key, Version: placeholderVersion(2, 0), Deleted: stored == "tombstone"}
				if stored == "flushed" {
					r.Version = placeholderVersion(h.Floor, 0)
				}
				r.Version.Counter = uint64(i + 1)
				if err := store.Apply([]record{r})[0].Err; err != nil {
					t.Fatal(err)
				}
			}
			exists := stored == "value"
			if rapid.IntRange(0, 3).Draw(t, "has an entry") == 0 {
				exists = rapid.Bool().Draw(t, "exists")
				h.Entries[key] = &head.Entry{Stamp: 3, IsDeleted: !exists}
			}
			if exists {
				live = append(live, key)
			}
		}
		span := replication.Span{Prefix: "9/", Limit: rapid.IntRange(1, 12).Draw(t, "limit")}
		span.After = fmt.Sprintf("9/%02d", rapid.IntRange(0, 9).Draw(t, "after"))
		live = slices.DeleteFunc(live, func(key string) bool { return key <= span.After })
		page, ok := scan{cfg: &config{RangeValues: store.Range}, span: span, head: h, isCovered: true}.listCovered()
		var got []string
		for _, e := range page.Keys {
			got = append(got, e.Key)
		}
		want := live[:min(len(live), span.Limit)]
		if !slices.Equal(got, want) || len(live) > len(want) && (page.Next == "" || page.Next >= live[len(want)]) {
			t.Fatalf("got %v up to %q, want the first %d of %v", got, page.Next, span.Limit, live)
		}
		if _, err := store.Lookup(page.Next); ok && page.Next != "" && err != nil {
			t.Fatalf("the page ends with %s, which no other node could find", page.Next)
		}
	})
}

func TestAListingWaitsForTheRecordsThatItsCallerNeeds(t *testing.T) {
	nameRecord, _ := longname.RecordKey(longname.KeyOf("9/" + strings.Repeat("x", 300)))
	for _, c := range []struct {
		key                       string
		isDeleted, keysOnly, want bool
	}{
		{key: "9/key", keysOnly: true},
		{key: "9/key", want: true},
		{key: "9/key", isDeleted: true},
		{key: "9/other"},
		{key: nameRecord, keysOnly: true, want: true},
	} {
		h := &head.Head{Entries: map[string]*head.Entry{c.key: {IsDeleted: c.isDeleted}}}
		if got := needsRecords(h, replication.Span{Prefix: "9/k", KeysOnly: c.keysOnly}); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func FuzzDecodeListRequest(f *testing.F) {
	f.Add(encodeListRequest(replication.Span{Prefix: "9/a", After: "9/ab", Limit: 10}))
	f.Add(encodeListRequest(replication.Span{Prefix: "8/", Limit: 10}))
	f.Fuzz(func(t *testing.T, request []byte) {
		if span, err := decodeListRequest(request, 9); err == nil && (dbnumber.Of(span.Prefix) != 9 || span.Valid() != nil) {
			t.Errorf("%+v was accepted", span)
		}
	})
}

func FuzzDecodeListResponse(f *testing.F) {
	span := replication.Span{Prefix: "9/", After: "9/a", Limit: 2}
	f.Add(encodeListResponse(replication.Listing{Keys: []replication.Entry{{Key: "9/b"}, {Key: "9/c"}}, Next: "9/d"}, 2))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, response []byte) {
		want, copies, ok := decodeListResponse(response, span)
		if !ok {
			return
		}
		got, _, _ := decodeListResponse(encodeListResponse(want, copies), span)
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" || len(response) == 0 {
			t.Errorf("the page in %q differs after a round trip:\n%s", response, diff)
		}
	})
}
