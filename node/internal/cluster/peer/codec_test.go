package peer

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// sameSets lets cmp compare seen sets.
var sameSets = cmp.Comparer(func(a, b *seen.Set) bool { return a == nil && b == nil || a != nil && b != nil && a.Equal(b) })

func drawVersion(t *rapid.T) version.Version {
	return version.Version{
		Wall: rapid.Int64Range(0, version.MaxWall).Draw(t, "wall"), Logical: rapid.Uint32().Draw(t, "logical"),
		Origin: rapid.Uint64Min(1).Draw(t, "origin"), Counter: rapid.Uint64Min(1).Draw(t, "counter"),
	}
}

var drawEnds = rapid.SampledFrom([]int64{0, 0, 1, 1_798_761_600_000, math.MaxInt64})

var drawRecord = rapid.Custom(func(t *rapid.T) replication.Record {
	r := replication.Record{
		Key:     rapid.StringMatching(`[A-Za-z0-9]{1,255}`).Draw(t, "key"),
		Version: drawVersion(t),
		Deleted: rapid.Bool().Draw(t, "deleted"),
	}
	if !r.Deleted {
		r.ContentType = rapid.OneOf(
			rapid.StringMatching(`[ -~]{0,255}`), rapid.Just(web.PlainText), rapid.StringMatching(`[ -~]{25}`), // as long as web.PlainText
		).Draw(t, "content type")
		r.Value = rapid.SliceOf(rapid.Byte()).Draw(t, "value")
		r.Ends = drawEnds.Draw(t, "ends")
	}
	if rapid.Bool().Draw(t, "offered") {
		r.Offer = &replication.Offer{From: idA}
		for _, v := range []*version.Version{&r.Offer.Ballot, &r.Offer.Base} {
			if rapid.Bool().Draw(t, "has version") {
				*v = drawVersion(t)
			}
		}
	}
	return r
})

var drawMeta = rapid.Custom(func(t *rapid.T) replication.Meta {
	m := replication.Meta{Version: drawVersion(t), Deleted: rapid.Bool().Draw(t, "deleted")}
	if !m.Deleted {
		m.Size = rapid.Int64Min(0).Draw(t, "size")
		m.Ends = drawEnds.Draw(t, "ends")
	}
	return m
})

var drawOutcome = rapid.Custom(func(t *rapid.T) replication.Outcome {
	if err := rapid.SampledFrom([]error{nil, replication.ErrDiskFull, replication.ErrReadOnly}).Draw(t, "error"); err != nil {
		return replication.Outcome{Err: err}
	}
	return replication.Outcome{Current: drawMeta.Draw(t, "current")}
})

var drawStatus = rapid.Custom(func(t *rapid.T) replication.Status {
	s := replication.Status{
		Origin:   rapid.Uint64().Draw(t, "origin"),
		Clock:    drawVersion(t).Timestamp,
		Wall:     time.Unix(0, rapid.Int64().Draw(t, "wall")),
		Keys:     rapid.Uint64().Draw(t, "keys"),
		SeenHash: rapid.Uint64().Draw(t, "hash"),
		Digest:   rapid.Uint64().Draw(t, "digest"),
		Pulled:   rapid.Uint64().Draw(t, "pulled"), Offered: rapid.Uint64().Draw(t, "offered"),
		Tombstones:      rapid.Uint64().Draw(t, "tombstones"),
		WantPastReports: rapid.Bool().Draw(t, "recall"),
		Generation:      rapid.Uint64().Draw(t, "life"), PastReportsGeneration: rapid.Uint64().Draw(t, "recalled life"),
		PastReports: drawSet(t, "recalled"),
		Seen:        drawSet(t, "seen"),
	}
	if s.Seen != nil {
		s.SeenHash = s.Seen.Checksum()
	}
	return s
})

// drawSet draws a seen set, or nil.
func drawSet(t *rapid.T, name string) *seen.Set {
	if rapid.Bool().Draw(t, "no "+name) {
		return nil
	}
	s := new(seen.Set)
	for range rapid.IntRange(0, 20).Draw(t, name) {
		s.Add(version.Dot{Origin: rapid.Uint64Range(1, 3).Draw(t, "o"), Counter: rapid.Uint64Range(1, 30).Draw(t, "c")})
	}
	return s
}

// encode returns v in its binary form.
func encode[T any](code func(*codec, *T), v T) []byte {
	c := codec{writing: true}
	code(&c, &v)
	return c.data
}

// decode decodes all of b.
func decode[T any](code func(*codec, *T), b []byte) (v T, err error) {
	c := codec{data: b}
	code(&c, &v)
	return v, c.checkEnd()
}

func checkReadsBack[T any](t *rapid.T, code func(*codec, *T), want T) {
	t.Helper()
	got, err := decode(code, encode(code, want))
	if diff := cmp.Diff(want, got, sameSets, cmpopts.EquateEmpty(), cmpopts.EquateErrors()); diff != "" || err != nil {
		t.Fatalf("%T (-want +got), %v:\n%s", want, err, diff)
	}
}

func TestMessagesReadBackAsTheyWereWritten(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		records := rapid.SliceOfN(drawRecord, 0, 5).Draw(t, "records")
		checkReadsBack(t, codeRecords, records)
		if got, most := len(encode(codeRecords, records)), recordsSize(records); got > most {
			t.Fatalf("records take %d bytes, want at most the %d reckoned", got, most)
		}
		checkReadsBack(t, codeMeta, drawMeta.Draw(t, "meta"))
		checkReadsBack(t, codeOutcomes, rapid.SliceOfN(drawOutcome, 0, 5).Draw(t, "outcomes"))
		checkReadsBack(t, codeKeys, rapid.SliceOf(rapid.StringMatching(`[A-Za-z0-9]{1,255}`)).Draw(t, "keys"))
		checkReadsBack(t, codeStatus, drawStatus.Draw(t, "status"))
	})
}

// This also shows that the decoder trusts no length in its input.
func TestMessagesCutShortOrTooLongAreErrors(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := encode(codeRecords, rapid.SliceOfN(drawRecord, 1, 3).Draw(t, "records"))
		if _, err := decode(codeRecords, b[:rapid.IntRange(0, len(b)-1).Draw(t, "length")]); !errors.Is(err, errkind.ErrBadMessage) {
			t.Fatalf("cut short: got %v, want ErrBadMessage", err)
		}
		if _, err := decode(codeRecords, append(b, 0)); !errors.Is(err, errkind.ErrBadMessage) {
			t.Fatalf("a byte too many: got %v, want ErrBadMessage", err)
		}
		s := encode(codeStatus, drawStatus.Draw(t, "status"))
		if _, err := decode(codeStatus, s[:rapid.IntRange(0, len(s)-1).Draw(t, "length")]); !errors.Is(err, errkind.ErrBadMessage) {
			t.Fatalf("status cut short: got %v, want ErrBadMessage", err)
		}
	})
}

func TestRecordsThatNoNodeWritesAreErrors(t *testing.T) {
	good := replication.Record{Key: "foo", Version: someVersion(1), ContentType: "a/b", Value: []byte("x")}
	for name, change := range map[string]func(*replication.Record){
		"no key":              func(r *replication.Record) { r.Key = "" },
		"bad key":             func(r *replication.Record) { r.Key = "../foo" },
		"no version":          func(r *replication.Record) { r.Version = version.Version{} },
		"no origin":           func(r *replication.Record) { r.Version.Origin = 0 },
		"no counter":          func(r *replication.Record) { r.Version.Counter = 0 },
		"before 1970":         func(r *replication.Record) { r.Version.Wall = math.MinInt64 },
		"after 2116":          func(r *replication.Record) { r.Version.Wall = version.MaxWall + 1 },
		"tombstone with data": func(r *replication.Record) { r.Deleted = true },
		"tombstone that ends": func(r *replication.Record) {
			*r = replication.Record{Key: "foo", Version: r.Version, Deleted: true, Ends: 1}
		},
		"end before 1970": func(r *replication.Record) { r.Ends = -1 },
		"line in type":    func(r *replication.Record) { r.ContentType = "a/b\nc" },
		"long type":       func(r *replication.Record) { r.ContentType = string(make([]byte, 256)) },
	} {
		r := good
		change(&r)
		if _, err := decode(codeRecord, encode(codeRecord, r)); !errors.Is(err, errkind.ErrBadMessage) {
			t.Errorf("%s: got %v, want ErrBadMessage", name, err)
		}
	}
}

func TestASeenSetOtherThanAnnouncedIsAnError(t *testing.T) {
	set := new(seen.Set)
	set.Add(version.Dot{Origin: 1, Counter: 2})
	b := encode(codeStatus, replication.Status{Seen: set, SeenHash: set.Checksum() + 1})
	if _, err := decode(codeStatus, b); !errors.Is(err, errkind.ErrBadMessage) {
		t.Errorf("got %v, want ErrBadMessage", err)
	}
}

// rewrite returns a function that decodes a value with code and encodes it again.
func rewrite[T any](code func(*codec, *T)) func([]byte) ([]byte, error) {
	return func(b []byte) ([]byte, error) {
		v, err := decode(code, b)
		if err != nil {
			return nil, err
		}
		return encode(code, v), nil
	}
}

// FuzzMessages feeds arbitrary input to every decoder. A decoder must not panic or allocate out of
// proportion to the input, and the values that it accepts must survive a round trip.
func FuzzMessages(f *testing.F) {
	record := replication.Record{Key: "foo", Version: someVersion(1), ContentType: "a/b", Value: []byte("x")}
	set := new(seen.Set)
	set.Add(version.Dot{Origin: 1, Counter: 2})
	f.Add(byte(0), encode(codeRecords, []replication.Record{record, record}))
	f.Add(byte(1), encode(codeMeta, record.Meta()))
	short := record
	short.Ends = 1_798_761_600_000
	f.Add(byte(0), encode(codeRecords, []replication.Record{short, record}))
	f.Add(byte(1), encode(codeMeta, short.Meta()))
	f.Add(byte(2), encode(codeOutcomes, []replication.Outcome{{Current: record.Meta()}, {Err: replication.ErrDiskFull}}))
	f.Add(byte(3), encode(codeStatus, replication.Status{Origin: 1, Seen: set, SeenHash: set.Checksum()}))
	f.Add(byte(3), encode(codeStatus, replication.Status{Origin: 1, Seen: set, SeenHash: set.Checksum(), WantPastReports: true, Generation: 3, PastReportsGeneration: 2, PastReports: set}))
	f.Add(byte(4), encode(codeSpan, replication.Span{Prefix: "f", After: "foo", Limit: 1000}))
	f.Add(byte(5), encode(codeStretch, replication.RangeResult{Entries: []replication.Entry{{Key: "foo", Meta: record.Meta()}}, More: true}))
	f.Add(byte(6), encode(codeKeys, []string{"foo", "bar"}))
	f.Add(byte(7), encode(codeReported, []replication.Reported{{ID: idA, Generation: 1, Seen: set}, {ID: idB, Seen: new(seen.Set)}}))
	f.Add(byte(8), encode(codePage, replication.Page{Next: 1, Incomplete: true, Records: []replication.Record{record}}))
	f.Add(byte(9), encode(codePull, replication.Pull{ID: 1, Keys: 2, Seen: set}))
	f.Add(byte(10), encode(codePromises, []replication.PromiseRequest{{Key: "foo", Version: someVersion(1), Queues: true}}))
	f.Add(byte(11), encode(codeCompactRecords, []compactRecord{compact(record), compact(renewalOf(session(1), 2))}))
	f.Add(byte(0), []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01})
	readers := []func([]byte) ([]byte, error){
		rewrite(codeRecords), rewrite(codeMeta), rewrite(codeOutcomes), rewrite(codeStatus),
		rewrite(codeSpan), rewrite(codeStretch), rewrite(codeKeys), rewrite(codeReported), rewrite(codePage), rewrite(codePull), rewrite(codePromises),
		rewrite(codeKnownSpan), rewrite(codeKnownStretch),
		rewrite(codeCompactRecords),
	}
	f.Fuzz(func(t *testing.T, reader byte, b []byte) {
		read := readers[int(reader)%len(readers)]
		written, err := read(b)
		if err != nil {
			return
		}
		again, err := read(written)
		if err != nil || string(again) != string(written) {
			t.Errorf("%x was accepted and written as %x, which reads as %x, %v", b, written, again, err)
		}
	})
}

func TestErrorsKeepTheirIdentityFromOneNodeToAnother(t *testing.T) {
	all := []error{
		replication.ErrBadKey, replication.ErrNotFound, replication.ErrDamaged, replication.ErrReadOnly, replication.ErrDiskFull,
		replication.ErrNotReady, replication.ErrClosed,
		membership.ErrMinority, membership.ErrRemoved, membership.ErrOtherCluster, membership.ErrDuplicateID,
		errkind.ErrProtocol, errkind.ErrMisdirected, errkind.ErrBadMessage, errkind.ErrTooLarge,
	}
	for _, want := range all {
		sent := fmt.Errorf("doing something: %w", want)
		got, err := decode(codeError, encode(codeError, sent))
		if err != nil || !errors.Is(got, want) || got.Error() != sent.Error() {
			t.Errorf("%v: got %v, %v at the other end", sent, got, err)
		}
		for _, other := range all {
			if other != want && errors.Is(got, other) {
				t.Errorf("%v: is also %v at the other end", sent, other)
			}
		}
	}
	for _, sent := range []error{errors.New("open /data: no such file"), &replication.QuorumError{}, &membership.AmbiguousError{}} {
		if got, _ := decode(codeError, encode(codeError, sent)); errkind.WireName(got) != errkind.WireName(errkind.ErrInternal) {
			t.Errorf("%v: got %v at the other end, want an internal error", sent, got)
		}
	}
	if got, _ := decode(codeError, appendText(appendText(nil, "of a later release"), "text")); !errors.Is(got, errkind.ErrInternal) || got.Error() != "text" {
		t.Errorf("unknown kind: got %v, want an internal error with its text", got)
	}
}

// A coordinator that took a declined offer for any other rejection would send the record without its offer.
func TestCodeErrorKeepsADeclinedOfferApartFromAPromise(t *testing.T) {
	for sent, isDeclined := range map[error]bool{replication.ErrDeclined: true, &replication.FencedError{}: false} {
		got, err := decode(codeError, encode(codeError, sent))
		if err != nil || !errors.Is(got, replication.ErrFenced) || errors.Is(got, replication.ErrDeclined) != isDeclined {
			t.Errorf("%v: got %#v, %v at the other end", sent, got, err)
		}
	}
}
