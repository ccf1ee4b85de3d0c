package marker

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// history returns a random seen set with the given number of origins.
func history(r *rand.Rand, origins int) *seen.Set {
	var dots []version.Dot
	for range origins {
		dots = append(dots, version.Dot{Origin: r.Uint64(), Counter: 1})
	}
	s := seen.Of(dots...)
	for _, d := range dots {
		grow(s, d.Origin, 1+r.Uint64N(1_000_000))
	}
	return s
}

// grow gives origin all counters up to last.
func grow(s *seen.Set, origin, last uint64) {
	if err := s.ParseCounters(origin, fmt.Sprintf("1-%d", last)); err != nil {
		panic(err)
	}
}

func read(t rapid.TB, text string) *Marker {
	t.Helper()
	m, err := Parse(text)
	if err != nil {
		t.Fatalf("marker %.40q: %v", text, err)
	}
	return m
}

func TestMarkerOfTenThousandOriginsIsShortAndExact(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	delivered := history(r, 10_000)
	text := new(Cache).Text(delivered)
	if len(text) > 3000 {
		t.Errorf("the marker has %d characters, want at most 3,000", len(text))
	}
	if got := read(t, text).Delivered(delivered); got == nil || !got.Equal(delivered) {
		t.Error("where nothing has changed it is another set")
	}
	// A hundred processes have begun since, and thirty others went on.
	known := delivered.Clone()
	for range 100 {
		grow(known, r.Uint64(), 1+r.Uint64N(1000))
	}
	for _, origin := range delivered.Origins()[500:530] {
		grow(known, origin, delivered.Last(origin)+1+r.Uint64N(1000))
	}
	if got := read(t, text).Delivered(known); got == nil || !got.Equal(delivered) {
		t.Error("where more was written it is another set")
	}
	behind := history(rand.New(rand.NewPCG(1, 2)), 9_999)
	if got := read(t, text).Delivered(behind); got != nil {
		t.Error("a node that is behind has read it")
	}
}

// How many origins may have changed before a marker cannot be read any more, in a hundred tries
// each.
func TestMarkersAreReadAfterManyChanges(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	delivered := history(r, 1000)
	text := new(Cache).Text(delivered)
	for _, row := range []struct{ changed, least int }{{1, 100}, {50, 98}, {150, 98}, {1000, 0}} {
		could := 0
		for range 100 {
			known := delivered.Clone()
			for range row.changed {
				grow(known, r.Uint64(), 1+r.Uint64N(1000))
			}
			if got := read(t, text).Delivered(known); got != nil {
				could++
				if !got.Equal(delivered) {
					t.Fatalf("%d changes: it is another set", row.changed)
				}
			}
		}
		if t.Logf("%d changes: read %d times of 100", row.changed, could); could < row.least {
			t.Errorf("%d changes: read %d times of 100, want %d", row.changed, could, row.least)
		}
	}
}

// The plain implementation of a marker is a copy of the set. Whatever else a node has seen, what it
// reads is that set or nothing; and it is that set when the node is not behind and nothing was
// filled in that had long been missing.
func TestMarkersNeverStandForAnythingElse(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		dots := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) version.Dot {
			return version.Dot{Origin: rapid.Uint64Range(1, 8).Draw(t, "origin"), Counter: rapid.Uint64Range(1, 9).Draw(t, "counter")}
		}), 0, 40)
		delivered, more := seen.Of(dots.Draw(t, "delivered")...), seen.Of(dots.Draw(t, "more")...)
		unsettled := new(Cache).unsettledOrigins(delivered) // nothing lasts: all that has gaps
		if rapid.Bool().Draw(t, "lasting") {
			unsettled = new(seen.Set)
		}
		m := read(t, formatFolded(delivered, unsettled))
		known := delivered.Clone()
		known.Union(more)
		if got := m.Delivered(known); got != nil && !got.Equal(delivered) {
			t.Fatalf("delivered %v, read as %v where %v was seen", delivered, got, known)
		} else if got == nil && len(unsettled.Origins()) > 0 {
			t.Fatalf("delivered %v, not read where %v was seen", delivered, known)
		}
		m = read(t, formatFolded(delivered, unsettled)) // which has not been read yet
		if got := m.Delivered(more); got != nil && !got.Equal(delivered) {
			t.Fatalf("delivered %v, read as %v where only %v was seen", delivered, got, more)
		}
		if got := read(t, formatWhole(delivered)).Delivered(more); !got.Equal(delivered) {
			t.Fatalf("delivered %v, read as %v", delivered, got)
		}
	})
}

func TestGapsThatMayBeFilledAreInTheMarker(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	delivered := history(r, 1000)
	cache := new(Cache)
	cache.Text(delivered)
	cache.settled, cache.rotatedAt = delivered, time.Now() // a minute has passed
	delivered = delivered.Clone()
	delivered.Add(version.Dot{Origin: 7, Counter: 1})
	delivered.Add(version.Dot{Origin: 7, Counter: 3}) // the second is on its way
	m := read(t, cache.Text(delivered))
	known := delivered.Clone()
	known.Add(version.Dot{Origin: 7, Counter: 2})
	if got := m.Delivered(known); got == nil || !got.Equal(delivered) {
		t.Errorf("with the gap filled: got %v", got.Counters(7))
	}
	if got, want := m.unsettled.String(), "7:1,3"; got != want {
		t.Errorf("in full: got %s, want %s", got, want)
	}
}

func TestCacheHasTheLastMarkers(t *testing.T) {
	delivered := history(rand.New(rand.NewPCG(7, 8)), 5000)
	cache := new(Cache)
	want := cache.Text(delivered)
	same := delivered.Clone()
	if n := testing.AllocsPerRun(10, func() {
		if cache.Text(same) != want {
			t.Error("it is another marker")
		}
	}); n > 0 {
		t.Errorf("a marker that was written before takes %v allocations, want none", n)
	}
}

func TestParseRefusesWhatIsNoMarker(t *testing.T) {
	delivered := history(rand.New(rand.NewPCG(9, 10)), 1000)
	text := new(Cache).Text(delivered)
	for _, text := range []string{"", "1", "x", "AAAA", "AAAAAAAA", "%", "2.", text[:len(text)-1], text[2:], text + "A", "2." + formatWhole(delivered)} {
		if _, err := Parse(text); !errors.Is(err, ErrInvalid) {
			t.Errorf("%.40q: got %v, want ErrInvalid", text, err)
		}
	}
}

// A client may come from a node of a later release, whose markers this one cannot read.
func TestMarkersOfLaterFormsBeginAnew(t *testing.T) {
	set := seen.Of(version.Dot{Origin: 1, Counter: 1})
	for _, text := range []string{"3.", "3.AAAA", "3." + formatWhole(set), "17.x-y_z"} {
		if got := read(t, text).Delivered(set); len(got.Origins()) > 0 {
			t.Errorf("%q: got %v, want nothing", text, got)
		}
	}
	for _, text := range []string{"0.x", "1.x", "-3.x", "x.3"} {
		if _, err := Parse(text); !errors.Is(err, ErrInvalid) {
			t.Errorf("%q: got %v, want ErrInvalid", text, err)
		}
	}
}

// testdata/e7419cd.txt has markers as the release of that name gave them, each with the set that it
// stands for. They are taken, and given, as long as the whole set is short enough.
func TestMarkersAreThoseOfEarlierReleases(t *testing.T) {
	text, err := os.ReadFile("testdata/e7419cd.txt")
	if err != nil {
		t.Fatal(err)
	}
	markers := 0
	for line := range strings.Lines(string(text)) {
		markers++
		marker, set, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		delivered := read(t, marker).Delivered(new(seen.Set))
		if got := delivered.String(); got != set {
			t.Errorf("%.40s: got %.80s, want %.80s", marker, got, set)
		}
		if got := new(Cache).Text(delivered); got != marker {
			t.Errorf("marker of %.80s: got %.40s, want %.40s", set, got, marker)
		}
	}
	if markers != 5 {
		t.Errorf("%d markers, want 5", markers)
	}
}

func FuzzParse(f *testing.F) {
	set := seen.Of(version.Dot{Origin: 1, Counter: 1}, version.Dot{Origin: 2, Counter: 3})
	f.Add(Beginning)
	f.Add(formatWhole(set))
	f.Add(formatFolded(set, new(seen.Set)))
	f.Add(formatFolded(set, seen.Of(version.Dot{Origin: 2, Counter: 3})))
	f.Fuzz(func(t *testing.T, text string) {
		m, err := Parse(text)
		if err != nil {
			if !errors.Is(err, ErrInvalid) {
				t.Fatalf("got %v, want ErrInvalid", err)
			}
			return
		}
		if got := m.Delivered(set); got != nil && m.fold != nil && got.Checksum() != m.fold.hash {
			t.Fatalf("%q stands for a set that it does not name", text)
		}
	})
}

func BenchmarkText(b *testing.B) {
	delivered := history(rand.New(rand.NewPCG(1, 2)), 10_000)
	b.ReportAllocs()
	for b.Loop() {
		new(Cache).Text(delivered)
	}
}

func BenchmarkTold(b *testing.B) {
	r := rand.New(rand.NewPCG(1, 2))
	delivered := history(r, 10_000)
	text := new(Cache).Text(delivered)
	known := delivered.Clone()
	for range 150 {
		grow(known, r.Uint64(), 1+r.Uint64N(1000))
	}
	b.ReportAllocs()
	for b.Loop() {
		if read(b, text).Delivered(known) == nil {
			b.Fatal("not read")
		}
	}
}
