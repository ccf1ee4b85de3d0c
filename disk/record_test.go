package disk

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func drawRecord(t *rapid.T) replication.Record {
	r := replication.Record{
		Key: rapid.StringMatching(`[A-Za-z0-9]{1,255}`).Draw(t, "key"),
		Version: version.Version{
			Timestamp: version.Timestamp{Wall: rapid.Int64Min(0).Draw(t, "wall"), Logical: rapid.Uint32().Draw(t, "logical")},
			Dot:       version.Dot{Origin: rapid.Uint64Min(1).Draw(t, "origin"), Counter: rapid.Uint64Min(1).Draw(t, "counter")},
		},
		Deleted: rapid.Bool().Draw(t, "deleted"),
	}
	if !r.Deleted {
		r.ContentType = string(rapid.SliceOf(rapid.Byte()).Draw(t, "type"))
		r.Value = rapid.SliceOf(rapid.Byte()).Draw(t, "value")
		r.Ends = rapid.SampledFrom([]int64{0, 0, 1, 1<<63 - 1}).Draw(t, "ends")
	}
	return r
}

func contentOf(r replication.Record) []byte { return encodeRecord(r)[1:] }

func TestRecordsRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := drawRecord(t)
		got, err := parseRecord(contentOf(want))
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); err != nil || diff != "" {
			t.Fatalf("%v (-want +got):\n%s", err, diff)
		}
	})
}

func TestRecordChecksumDetectsAnyFlippedBit(t *testing.T) {
	data := contentOf(put("foo", 1, "value"))
	for bit := range 8 * len(data) {
		data[bit/8] ^= 1 << (bit % 8)
		if r, err := parseRecord(data); err == nil {
			t.Errorf("bit %d flipped: got %v, want an error", bit, r)
		}
		data[bit/8] ^= 1 << (bit % 8)
	}
}

func TestRecordHeaderStaysWithinItsMaximumLength(t *testing.T) {
	for _, c := range []string{"\x00", "\U0010ffff", "\"", "ü"} {
		r := replication.Record{
			Key: strings.Repeat("k", replication.MaxKeyBytes),
			Version: version.Version{
				Timestamp: version.Timestamp{Wall: 1<<63 - 1, Logical: 1<<32 - 1},
				Dot:       version.Dot{Origin: 1<<64 - 1, Counter: 1<<64 - 1},
			},
			ContentType: strings.Repeat(c, maxContentType/len(c)), Ends: 1<<63 - 1,
		}
		if got := len(appendRecord(nil, r)) - len(r.Value); validateRecord(&r) != nil || got > maxHeader {
			t.Errorf("content type of %q: header of %d bytes, want at most %d", c, got, maxHeader)
		}
	}
}

func FuzzParseRecord(f *testing.F) {
	f.Add(contentOf(put("foo", 1, "some value")))
	f.Add(contentOf(tombstone("Foo", 2)))
	f.Add(contentOf(replication.Record{Key: "k", Version: at(3), ContentType: "a \"b\"\n\xff", Value: []byte("\n\n")}))
	f.Add(contentOf(replication.Record{Key: "k", Version: at(3), Value: []byte("short"), Ends: 1_798_761_600_000}))
	f.Add([]byte("snakes1 00000000 key= version= length= crc32c= deleted= type=\n"))
	f.Add([]byte("\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := parseRecord(data)
		if err == nil && !bytes.Equal(contentOf(r), data) {
			t.Fatalf("accepted %q, which is written as %q", data, contentOf(r))
		}
		if err == nil && validateRecord(&r) != nil {
			t.Fatalf("accepted %q: %v", data, validateRecord(&r))
		}
		if h, err := parseHeader(data); err == nil && !bytes.Equal(h.appendTo(nil), append(bytes.Clone(data), '\n')) {
			t.Fatalf("accepted header %q, which is written as %q", data, h.appendTo(nil))
		}
	})
}

func FuzzUnwrapPayload(f *testing.F) {
	f.Add(wrapPayload("seen", []byte("payload")))
	f.Add(wrapPayload("seen", nil))
	f.Add(wrapPayload("state", []byte("payload")))
	f.Fuzz(func(t *testing.T, data []byte) {
		payload, err := unwrapPayload("seen", data)
		if err == nil && !bytes.Equal(wrapPayload("seen", payload), data) {
			t.Fatalf("accepted %q, which is written as %q", data, wrapPayload("seen", payload))
		}
	})
}

// Older releases accept only the form that strconv writes.
func TestContentTypesAreQuotedAsByStrconv(t *testing.T) {
	for c := range 256 {
		text := "a" + string([]byte{byte(c)})
		if got, want := string(appendQuoted(nil, text)), strconv.Quote(text); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
