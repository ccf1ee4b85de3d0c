package hyperloglog

import (
	"bytes"
	"crypto/sha1"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

const (
	denseHeader  = "HYLL\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80"
	sparseHeader = "HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80"
	allEmpty     = "\x7f\xff"
)

// sketchOf returns a sketch of the elements from first up to, but not including, end. They vary in length, to
// cover every tail of the hash function.
func sketchOf(first, end int) *Sketch {
	s := new(Sketch)
	for i := first; i < end; i++ {
		s.Add([]byte(strings.Repeat("\xff", i%20) + strconv.Itoa(i)))
	}
	return s
}

func mustDecode(t testing.TB, value []byte) *Sketch {
	t.Helper()
	s, err := Decode(value)
	if err != nil {
		t.Fatalf("%.60q: %v", value, err)
	}
	return s
}

// The table has what Valkey 9.1 stores and counts after PFADD of the same elements.
func TestValuesAndCountsEqualThoseOfValkey(t *testing.T) {
	for _, want := range []struct {
		elements int
		count    int64
		length   int
		sha1     string
	}{
		{0, 0, 18, "e2c2a4d6f667db2d3180523f3c7a9bda5a4db0fc"},
		{1, 1, 21, "120dd8713612b3f707ebf840484a86f59ff70a64"},
		{3, 3, 27, "5a4f86ef773b177924cf01982aeb6c07d7f65820"},
		{100, 100, 283, "c489f797b3da206e2505561173ed8bb5873dc7dd"},
		{1000, 995, 1885, "c56c8e464f024c625d217fb587600b9f3ba70d5e"},
		{1600, 1598, 2845, "cac1ea2656165be5cb728716655124a27bead673"},
		{1700, 1701, 12304, "2afb3637eb7bf68e3c0a6453f382cb160d00573c"},
		{5000, 4990, 12304, "4c1965673a2fd838cacea276d68241bb0b056b7d"},
		{100000, 100215, 12304, "9f2e23da22b5cfd2a7467a65104adde00cbe788e"},
	} {
		value := sketchOf(0, want.elements).Encode()
		got := want
		got.count = mustDecode(t, value).Count()
		got.length = len(value)
		got.sha1 = fmt.Sprintf("%x", sha1.Sum(value))
		if got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestCountOfExtremeRegisters(t *testing.T) {
	for packed, want := range map[string]int64{
		"\xf3\x0c\xa2": 202250771742584, // 51, 51, 32 and 40, as counted by Valkey
		"\x3f\x10\x04": 20721,           // 63, 0, 1 and 1, as counted by Valkey
		"\xf3\x2c\xcb": math.MaxInt64,   // 51, 51, 50 and 50, for which Valkey overflows
		"\xf3\x3c\xcf": math.MaxInt64,   // all 51
		"\xff\xff\xff": math.MaxInt64,   // all 63
	} {
		value := denseHeader + strings.Repeat(packed, registerCount/4)
		if got := mustDecode(t, []byte(value)).Count(); got != want {
			t.Errorf("%q: got %d, want %d", packed, got, want)
		}
	}
}

func TestTheCachedCountHoldsUntilTheSketchChanges(t *testing.T) {
	value := []byte("HYLL\x01\x00\x00\x00\x07\x01\x00\x00\x00\x00\x00\x00" + allEmpty)
	if got := mustDecode(t, value).Count(); got != 263 {
		t.Errorf("got %d, want the cached count 263", got)
	}
	for name, change := range map[string]func(*Sketch){
		"Add":   func(s *Sketch) { s.Add(nil) },
		"Merge": func(s *Sketch) { s.Merge(sketchOf(0, 1)) },
	} {
		s := mustDecode(t, value)
		change(s)
		if got, stored := s.Count(), mustDecode(t, s.Encode()).Count(); got != 1 || stored != 1 {
			t.Errorf("after %s: got %d, and %d after encoding, want 1", name, got, stored)
		}
	}
}

func TestMergeEqualsAddingAllElements(t *testing.T) {
	for _, size := range []int{10, 1000, 5000} {
		s := mustDecode(t, sketchOf(0, size).Encode())
		s.Merge(mustDecode(t, sketchOf(size/2, 2*size).Encode()))
		if !bytes.Equal(s.Encode(), sketchOf(0, 2*size).Encode()) {
			t.Errorf("the union of two sketches of about %d elements differs", size)
		}
	}
}

func TestChoiceOfEncoding(t *testing.T) {
	// alternating returns a sketch whose sparse value has the given length.
	alternating := func(length int) *Sketch {
		s := new(Sketch)
		for i := range length - headerSize - len(allEmpty) {
			s.registers[i] = uint8(1 + i%2)
		}
		return s
	}
	merged := new(Sketch)
	merged.Merge(&Sketch{isDense: true})
	for name, test := range map[string]struct {
		sketch *Sketch
		length int
	}{
		"rank 32":                   {&Sketch{registers: [registerCount]uint8{32}}, 19},
		"rank 33":                   {&Sketch{registers: [registerCount]uint8{33}}, MaxSize},
		"gap of 64":                 {&Sketch{registers: [registerCount]uint8{64: 1}}, 20},
		"gap of 65":                 {&Sketch{registers: [registerCount]uint8{65: 1}}, 21},
		"3000 bytes":                {alternating(3000), 3000},
		"3001 bytes":                {alternating(3001), MaxSize},
		"merged with a dense value": {merged, MaxSize},
	} {
		if got := len(test.sketch.Encode()); got != test.length {
			t.Errorf("%s: got %d bytes, want %d", name, got, test.length)
		}
	}
}

func TestRandomRunsSurviveEncoding(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for round := range 200 {
		s := new(Sketch)
		ranks := []int{3, maxSparseRank + 1, 1 << registerBits}[round%3]
		for range random.IntN(400) {
			rank := uint8(random.IntN(ranks))
			first := random.IntN(registerCount)
			for i := first; i < min(first+1+round%10, registerCount); i++ {
				s.registers[i] = rank
			}
		}
		if mustDecode(t, s.Encode()).registers != s.registers {
			t.Fatalf("round %d: the registers have changed", round)
		}
	}
}

var invalidValues = map[string]error{
	"":                                  ErrNotSketch,
	sparseHeader[:15]:                   ErrNotSketch,
	"h" + sparseHeader[1:] + allEmpty:   ErrNotSketch,
	"HYLL\x02" + sparseHeader[5:]:       ErrNotSketch,
	denseHeader + allEmpty:              ErrNotSketch,
	denseHeader + zeros(12287):          ErrNotSketch,
	denseHeader + zeros(12289):          ErrNotSketch,
	sparseHeader:                        ErrCorrupt,
	sparseHeader + "\x7f":               ErrCorrupt,
	sparseHeader + "\x7f\xfe":           ErrCorrupt,
	sparseHeader + "\x7f\xfe\x81":       ErrCorrupt,
	sparseHeader + allEmpty + "\x00":    ErrCorrupt,
	sparseHeader + allEmpty + allEmpty:  ErrCorrupt,
	"HYLL\x01" + zeros(11) + "\x7f\xfe": ErrCorrupt, // despite a cached count
}

func zeros(length int) string { return string(make([]byte, length)) }

func TestDecodeRejectsInvalidValues(t *testing.T) {
	for value, want := range invalidValues {
		if s, err := Decode([]byte(value)); s != nil || !errors.Is(err, want) {
			t.Errorf("%.40q of %d bytes: got %v, want %v", value, len(value), err, want)
		}
	}
}

// FuzzDecode checks that a value is either rejected, or can be counted, extended and stored again.
func FuzzDecode(f *testing.F) {
	for value := range invalidValues {
		f.Add([]byte(value))
	}
	for _, elements := range []int{0, 3, 100, 2000} {
		f.Add(sketchOf(0, elements).Encode())
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		original := bytes.Clone(value)
		s, err := Decode(value)
		if err != nil {
			return
		}
		if count := s.Count(); count < 0 {
			t.Errorf("the count is %d", count)
		}
		s.Add(value)
		encoded := s.Encode()
		again := mustDecode(t, encoded)
		if again.registers != s.registers || again.Add(value) || len(encoded) > MaxSize {
			t.Errorf("the registers have changed in a value of %d bytes", len(encoded))
		}
		if !bytes.Equal(value, original) {
			t.Error("the input has changed")
		}
	})
}

// BenchmarkUpdate measures the work of a PFADD that changes a register.
func BenchmarkUpdate(b *testing.B) {
	for _, elements := range []int{10, 1000, 100_000} {
		value := sketchOf(0, elements).Encode()
		b.Run(strconv.Itoa(elements), func(b *testing.B) {
			for b.Loop() {
				mustDecode(b, value).Encode()
			}
		})
	}
}
