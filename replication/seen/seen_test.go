package seen_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// naive is the obvious second implementation that Set is compared with.
type naive map[version.Dot]bool

func (n naive) missing(m naive) (total uint64) {
	for d := range n {
		if !m[d] {
			total++
		}
	}
	return total
}

func (n naive) set() *seen.Set {
	s := new(seen.Set)
	for d := range n {
		s.Add(d)
	}
	return s
}

// generate draws a set of few counters, so that ranges meet often.
func generate(t *rapid.T, label string) naive {
	return generateOf(t, label, rapid.Uint64Range(1, 12))
}

// scattered are ascending counters on both sides of the boundaries between the parts of a Set.
var scattered = func() (counters []uint64) {
	for _, middle := range []uint64{4, 64, 128, 192, 1 << 12, 1 << 40, 1 << 63, math.MaxUint64 - 2} {
		for c := middle - 3; c != middle+3; c++ {
			counters = append(counters, c)
		}
	}
	return counters
}()

func generateOf(t *rapid.T, label string, counters *rapid.Generator[uint64]) naive {
	dots := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) version.Dot {
		return version.Dot{Origin: rapid.Uint64Range(1, 3).Draw(t, "origin"), Counter: counters.Draw(t, "counter")}
	}), 0, 30).Draw(t, label)
	n := naive{}
	for _, d := range dots {
		n[d] = true
	}
	return n
}

func TestSetMatchesAReferenceSet(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		counters := rapid.SampledFrom(scattered)
		a, b := generateOf(t, "a", counters), generateOf(t, "b", counters)
		sa, sb := a.set(), b.set()
		for origin := range uint64(4) {
			last := uint64(0)
			for _, counter := range scattered {
				d := version.Dot{Origin: origin, Counter: counter}
				if got := sa.Has(d); got != a[d] {
					t.Fatalf("%v has %v: got %v, want %v", sa, d, got, a[d])
				}
				if a[d] {
					last = counter
				}
			}
			if got := sa.Last(origin); got != last {
				t.Fatalf("last of %d in %v: got %d, want %d", origin, sa, got, last)
			}
		}
		if got, want := sa.Missing(sb), a.missing(b); got != want {
			t.Fatalf("missing of %v in %v: got %d, want %d", sa, sb, got, want)
		}
		union := naive{}
		for d := range a {
			union[d] = true
		}
		for d := range b {
			union[d] = true
		}
		got := sa.Clone()
		got.Union(sb)
		if want := union.set(); !reflect.DeepEqual(got, want) {
			t.Fatalf("union of %v and %v has another form than %v", sa, sb, want)
		}
		if want := union.set(); !got.Equal(want) || got.Hash() != want.Hash() {
			t.Fatalf("union of %v and %v: got %v, want %v", sa, sb, got, want)
		}
		rest := maps.Clone(a)
		maps.DeleteFunc(rest, func(d version.Dot, _ bool) bool { return b[d] })
		if got, want := sa.Without(sb), rest.set(); !got.Equal(want) || !reflect.DeepEqual(got, want) {
			t.Fatalf("%v without %v: got %v, want %v", sa, sb, got, want)
		}
		if !sa.Equal(a.set()) || !sb.Equal(b.set()) {
			t.Fatalf("union changed its inputs: %v, %v", sa, sb)
		}
	})
}

func TestUnionIsCommutativeAssociativeAndIdempotent(t *testing.T) {
	union := func(sets ...*seen.Set) *seen.Set {
		u := new(seen.Set)
		for _, s := range sets {
			u.Union(s)
		}
		return u
	}
	rapid.Check(t, func(t *rapid.T) {
		a, b, c := generate(t, "a").set(), generate(t, "b").set(), generate(t, "c").set()
		for name, pair := range map[string][2]*seen.Set{
			"commutative": {union(a, b), union(b, a)},
			"associative": {union(union(a, b), c), union(a, union(b, c))},
			"idempotent":  {union(a, a), a},
		} {
			if !pair[0].Equal(pair[1]) {
				t.Fatalf("%s: %v is not %v", name, pair[0], pair[1])
			}
		}
	})
}

func TestOfBuildsTheSetOfItsDotsInAnyOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		counters := rapid.OneOf(rapid.Just[uint64](0), rapid.SampledFrom(scattered))
		dots := rapid.SliceOf(rapid.Custom(func(t *rapid.T) version.Dot {
			return version.Dot{Origin: rapid.Uint64Range(0, 2).Draw(t, "origin"), Counter: counters.Draw(t, "counter")}
		})).Draw(t, "dots")
		want := new(seen.Set)
		for _, d := range dots {
			want.Add(d)
		}
		given := slices.Clone(dots)
		got := seen.Of(dots...)
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("set of %v: got %v, want %v", dots, got, want)
		}
		if !slices.Equal(dots, given) {
			t.Fatalf("the dots given were changed from %v to %v", given, dots)
		}
	})
}

func TestGapsAreTheComplementOfASet(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := generate(t, "set")
		if rapid.Bool().Draw(t, "with the highest counter") {
			n[version.Dot{Origin: 1, Counter: math.MaxUint64}] = true
		}
		s := n.set()
		for origin := range uint64(4) {
			next := uint64(1) // the first counter that is not covered yet
			for first, last := range s.Gaps(origin) {
				if first < next || last < first {
					t.Fatalf("gap %d-%d of %d in %v comes after %d", first, last, origin, s, next-1)
				}
				for c := next; c < first; c++ {
					if !n[version.Dot{Origin: origin, Counter: c}] {
						t.Fatalf("%d of %d is in no gap of %v", c, origin, s)
					}
				}
				if first > 1 && !s.Has(version.Dot{Origin: origin, Counter: first - 1}) {
					t.Fatalf("gap %d-%d of %d in %v could begin earlier", first, last, origin, s)
				}
				for c := first; c <= min(last, 20); c++ {
					if n[version.Dot{Origin: origin, Counter: c}] {
						t.Fatalf("%d of %d is in a gap of %v", c, origin, s)
					}
				}
				next = last + 1
			}
			// Only the highest counter may follow the last gap.
			if highest := n[version.Dot{Origin: origin, Counter: math.MaxUint64}]; highest && next != math.MaxUint64 || !highest && next != 0 {
				t.Fatalf("the gaps of %d in %v end before %d", origin, s, next)
			}
		}
	})
}

func TestGapsStopsWhenTheLoopBreaks(t *testing.T) {
	s := seen.Of(version.Dot{Origin: 1, Counter: 3}, version.Dot{Origin: 1, Counter: 9})
	for first, last := range s.Gaps(1) {
		if first != 1 || last != 2 {
			t.Errorf("first gap: got %d-%d, want 1-2", first, last)
		}
		break
	}
}

func TestAddReportsNewDotsInAnyOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		counters := rapid.SliceOf(rapid.Uint64Range(0, 9)).Draw(t, "counters")
		var s seen.Set
		known := map[uint64]bool{0: true}
		for _, c := range counters {
			if got, want := s.Add(version.Dot{Origin: 7, Counter: c}), !known[c]; got != want {
				t.Fatalf("add %d: got new=%v, want %v", c, got, want)
			}
			known[c] = true
		}
	})
}

func TestHashesMatchOnlyForEqualSets(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b := generate(t, "a").set(), generate(t, "b").set()
		if got, want := a.Hash() == b.Hash(), a.Equal(b); got != want {
			t.Fatalf("%v and %v: same hash %v, equal %v", a, b, got, want)
		}
		if got, want := a.Checksum() == b.Checksum(), a.Equal(b); got != want {
			t.Fatalf("%v and %v: same checksum %v, equal %v", a, b, got, want)
		}
	})
}

func TestBinaryAndTextFormsRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := generateOf(t, "s", rapid.SampledFrom(scattered)).set()
		b, err := s.AppendBinary(nil)
		if err != nil {
			t.Fatal(err)
		}
		got, rest, err := seen.Decode(append(b, "tail"...))
		if err != nil || string(rest) != "tail" || !reflect.DeepEqual(got, s) || !got.Equal(s) || got.Hash() != s.Hash() {
			t.Fatalf("binary form of %v: got %v, rest %q, %v", s, got, rest, err)
		}
		var parsed seen.Set
		for _, origin := range s.Origins() {
			if err := parsed.ParseCounters(origin, s.Counters(origin)); err != nil {
				t.Fatalf("counters %q: %v", s.Counters(origin), err)
			}
		}
		if !parsed.Equal(s) {
			t.Fatalf("text form of %v: got %v", s, &parsed)
		}
	})
}

// Nodes of all releases exchange both, and reject a set that does not match its announced checksum.
func TestBinaryFormAndChecksumAreStable(t *testing.T) {
	for _, c := range []struct {
		counters, form string
		sum            uint64
	}{
		{"1-7", "03000000000000000501000000000000000abc0700800000000000000000010200", 0xa4315dc9786b0610},
		{"3", "03000000000000000501000000000000000abc00010300800000000000000000010200", 0xa84dac8d40a091de},
		{
			"1-2,4,9-200,300-18446744073709551615",
			"03000000000000000501000000000000000abc0203020005bf0164d3fdffffffffffffff01800000000000000000010200", 0xa46c8fcd866ba8fa,
		},
	} {
		s := seen.Of(version.Dot{Origin: 1 << 63, Counter: 2}, version.Dot{Origin: 5, Counter: 1})
		if err := s.ParseCounters(0xabc, c.counters); err != nil {
			t.Fatal(err)
		}
		if form, _ := s.AppendBinary(nil); fmt.Sprintf("%x", form) != c.form || s.Checksum() != c.sum {
			t.Errorf("%v: got form %x and checksum %#x, want %s and %#x", s, form, s.Checksum(), c.form, c.sum)
		}
	}
}

// A node that pulls keys in order sees the writes of an origin in random order, and its set is
// cloned and compared meanwhile.
func TestAddCostsLogarithmicMemory(t *testing.T) {
	perDot := func(n int) float64 {
		order := rand.New(rand.NewPCG(1, 2)).Perm(n)
		var s seen.Set
		began := allocated()
		for _, c := range order {
			before := s.Clone()
			s.Add(version.Dot{Origin: 1, Counter: uint64(c) + 1})
			before.Union(&s)
			if before.Missing(&s) > 0 {
				t.Fatal("a union lacks a part of what went into it")
			}
		}
		return float64(allocated()-began) / float64(n)
	}
	few, many := perDot(1<<9), perDot(1<<14)
	if many > 4*few {
		t.Errorf("a dot took %.0f bytes among %d and %.0f among %d", few, 1<<9, many, 1<<14)
	}
}

// allocated returns the total number of bytes allocated, which reveals any copying.
func allocated() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}

func TestCountersFormatsRanges(t *testing.T) {
	s := seen.Of(version.Dot{Origin: 1, Counter: 20})
	for c := range uint64(17) {
		s.Add(version.Dot{Origin: 1, Counter: c + 1})
	}
	if got, want := s.Counters(1), "1-17,20"; got != want {
		t.Errorf("counters: got %q, want %q", got, want)
	}
	if got, want := s.String(), "1:1-17,20"; got != want {
		t.Errorf("string: got %q, want %q", got, want)
	}
	if got := s.Counters(2); got != "" {
		t.Errorf("counters of an unknown origin: got %q, want none", got)
	}
}

func TestParseCountersRejectsInvalidTextWithoutChanges(t *testing.T) {
	for _, text := range []string{"", "0", "1-", "-1", "2-1", "1,1", "3,2", "a", "1-2-3", "18446744073709551616"} {
		var s seen.Set
		if err := s.ParseCounters(1, text); !errors.Is(err, seen.ErrInvalid) {
			t.Errorf("counters %q: got %v, want ErrInvalid", text, err)
		}
		if !s.Equal(new(seen.Set)) {
			t.Errorf("counters %q changed the set to %v", text, &s)
		}
	}
}

func TestCountersAtTheEndOfTheRangeDoNotWrapAround(t *testing.T) {
	const last = 1<<64 - 1
	var s, t1 seen.Set
	if err := errors.Join(s.ParseCounters(1, "5-18446744073709551615"), t1.ParseCounters(1, "7-8,18446744073709551615")); err != nil {
		t.Fatal(err)
	}
	s.Union(&t1)
	if got, want := s.Counters(1), "5-18446744073709551615"; got != want {
		t.Errorf("union: got %q, want %q", got, want)
	}
	if s.Add(version.Dot{Origin: 1, Counter: last}) || !s.Add(version.Dot{Origin: 1, Counter: 4}) {
		t.Errorf("add at the ends of %v gave the wrong answer", &s)
	}
}

func FuzzDecode(f *testing.F) {
	for _, s := range []*seen.Set{
		{},
		seen.Of(version.Dot{Origin: 1, Counter: 1}),
		seen.Of(version.Dot{Origin: 1, Counter: 3}, version.Dot{Origin: 1, Counter: 9}, version.Dot{Origin: 1 << 63, Counter: 1<<64 - 1}),
	} {
		b, _ := s.AppendBinary(nil)
		f.Add(b)
	}
	f.Add([]byte{1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		s, rest, err := seen.Decode(b)
		if err != nil {
			if !errors.Is(err, seen.ErrInvalid) {
				t.Fatalf("got %v, want ErrInvalid", err)
			}
			return
		}
		again, _ := s.AppendBinary(nil)
		if !bytes.Equal(append(again, rest...), b) {
			t.Fatalf("accepted %x, which is written as %x", b, again)
		}
	})
}

func BenchmarkAddInOrder(b *testing.B) {
	b.ReportAllocs()
	var s seen.Set
	for i := range b.N {
		s.Add(version.Dot{Origin: 1, Counter: uint64(i) + 1})
	}
}

// BenchmarkUnion merges two sets with many gaps.
func BenchmarkUnion(b *testing.B) {
	var odd, even []version.Dot
	for c := range uint64(100_000) {
		odd = append(odd, version.Dot{Origin: 1, Counter: 4*c + 2})
		even = append(even, version.Dot{Origin: 1, Counter: 4*c + 4})
	}
	s, t := seen.Of(odd...), seen.Of(even...)
	b.ReportAllocs()
	for b.Loop() {
		s.Clone().Union(t)
	}
}

func BenchmarkOfWithHoles(b *testing.B) {
	dots := make([]version.Dot, 100_000)
	for i, c := range rand.New(rand.NewPCG(1, 2)).Perm(len(dots)) {
		dots[i] = version.Dot{Origin: 1, Counter: 2 * uint64(c+1)}
	}
	b.ReportAllocs()
	for b.Loop() {
		seen.Of(dots...)
	}
}

func TestUntilTruncatesEachOrigin(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b := generate(t, "a"), generate(t, "b")
		last := make(map[uint64]uint64)
		for d := range b {
			last[d.Origin] = max(last[d.Origin], d.Counter)
		}
		want := naive{}
		for d := range a {
			if d.Counter <= last[d.Origin] {
				want[d] = true
			}
		}
		sa, sb := a.set(), b.set()
		got := sa.Until(sb)
		if !got.Equal(want.set()) || got.Hash() != want.set().Hash() || !sa.Equal(a.set()) || !sb.Equal(b.set()) {
			t.Fatalf("%v until %v: got %v, want %v", sa, sb, got, want.set())
		}
	})
}

// BenchmarkAddWithHoles adds the writes of one origin in random order, as during a pull in key
// order.
func BenchmarkAddWithHoles(b *testing.B) {
	for _, n := range []int{10_000, 100_000, 1_000_000} {
		b.Run(strconv.Itoa(n), func(b *testing.B) {
			order := rand.New(rand.NewPCG(1, 2)).Perm(n)
			b.ReportAllocs()
			for b.Loop() {
				var s seen.Set
				for _, c := range order {
					s.Add(version.Dot{Origin: 1, Counter: uint64(c) + 1})
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/dot")
		})
	}
}
