package hyperloglog

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
)

// randomSketch returns a sketch with few or many registers set, to low ranks or to any.
func randomSketch(random *rand.Rand) *Sketch {
	s := &Sketch{isDense: random.IntN(4) == 0, cached: random.Int64()}
	ranks := []int{3, registerMask + 1}[random.IntN(2)]
	for range []int{0, 20, 1500, 50_000}[random.IntN(4)] {
		s.registers[random.IntN(registerCount)] = uint8(random.IntN(ranks))
	}
	return s
}

func TestAddEqualsDecodingAndEncoding(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for round := range 300 {
		value := randomSketch(random).Encode()
		value[encodingOffset+1] = byte(round)           // reserved
		value[headerSize-1] &= byte(random.UintN(0xff)) // may make the cached count current
		original := bytes.Clone(value)
		s := mustDecode(t, value)
		var elements [][]byte
		var want []byte
		for range []int{0, 1, 2, 30}[random.IntN(4)] {
			element := fmt.Append(nil, random.Uint64())
			elements = append(elements, element)
			if s.Add(element) {
				want = s.Encode()
			}
		}
		if got, err := Add(value, elements); err != nil || !bytes.Equal(got, want) || !bytes.Equal(value, original) {
			t.Fatalf("round %d: got %.40x and %v, want %.40x and an unchanged input", round, got, err, want)
		}
	}
}

func TestMergeAndHistogramEqualLoopsOverRegisters(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	for round := range 100 {
		s := randomSketch(random)
		other := randomSketch(random)
		var want [registerCount]uint8
		var counts [registerMask + 1]int32
		for i := range want {
			want[i] = max(s.registers[i], other.registers[i])
			counts[want[i]]++
		}
		if err := s.MergeValue(other.Encode()); err != nil || s.registers != want {
			t.Fatalf("round %d: the registers differ after a merge, whose error is %v", round, err)
		}
		if got := s.histogram(); got != counts {
			t.Fatalf("round %d: got the histogram %v, want %v", round, got, counts)
		}
	}
}

func TestOperationsOnValuesRejectInvalidOnes(t *testing.T) {
	for value, want := range invalidValues {
		_, addErr := Add([]byte(value), nil)
		mergeErr := new(Sketch).MergeValue([]byte(value))
		if !errors.Is(addErr, want) || !errors.Is(mergeErr, want) {
			t.Errorf("%.40q of %d bytes: got %v and %v, want %v", value, len(value), addErr, mergeErr, want)
		}
	}
}

func TestTheDenseEncodingEqualsALoopOverBits(t *testing.T) {
	random := rand.New(rand.NewPCG(7, 8))
	s := &Sketch{isDense: true}
	want := append([]byte(denseHeader), make([]byte, MaxSize-headerSize)...)
	for i := range registerCount * registerBits {
		bit := byte(random.IntN(2))
		s.registers[i/registerBits] |= bit << (i % registerBits)
		want[headerSize+i/8] |= bit << (i % 8)
	}
	if !bytes.Equal(s.Encode(), want) || mustDecode(t, want).registers != s.registers {
		t.Error("the encoded or decoded registers differ")
	}
}
