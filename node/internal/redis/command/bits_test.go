package command

import (
	"bytes"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// drawBitmap returns runs of equal bytes, which end at any position of a block.
func drawBitmap(t *rapid.T) (value []byte) {
	fill := rapid.OneOf(rapid.SampledFrom([]byte{0, 0xff}), rapid.Byte())
	for range rapid.IntRange(1, 4).Draw(t, "runs") {
		value = append(value, bytes.Repeat([]byte{fill.Draw(t, "byte")}, rapid.IntRange(1, 3*blockSize).Draw(t, "length"))...)
	}
	return value
}

func TestBitCountAndBitPosEqualALoopOverBits(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		entry := &Entry{Exists: true, Value: drawBitmap(t)}
		end := int64(8*len(entry.Value) - 1)
		for range 20 {
			first := rapid.Int64Range(0, end).Draw(t, "first")
			last := end - rapid.Int64Range(0, end-first).Draw(t, "omitted")
			count := int64(0)
			positions := [2]int64{-1, -1}
			for i := last; i >= first; i-- {
				count += bitAt(entry.Value, i)
				positions[bitAt(entry.Value, i)] = i
			}
			for command, want := range map[string]int64{
				"bitcount k": count, "bitpos k 0": positions[0], "bitpos k 1": positions[1],
			} {
				line := fmt.Sprint(command, " ", first, last, " bit")
				if got := applyLine(entry, line); got.Kind != resp.Integer || got.Integer != want {
					t.Fatalf("%s: got %+v, want %d", line, got, want)
				}
			}
		}
	})
}

func TestBitOpEqualsALoopOverBytes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a := drawBitmap(t)
		b := drawBitmap(t)
		result := new(Entry)
		entries := map[string]*Entry{"a": {Exists: true, Value: a}, "b": {Exists: true, Value: b}, "result": result}
		length := max(len(a), len(b))
		x := append(bytes.Clone(a), make([]byte, length)...)
		y := append(bytes.Clone(b), make([]byte, length)...)
		wants := make(map[string][]byte)
		for i := range length {
			wants["and result a b"] = append(wants["and result a b"], x[i]&y[i])
			wants["or result a b"] = append(wants["or result a b"], x[i]|y[i])
			wants["xor result a b"] = append(wants["xor result a b"], x[i]^y[i])
		}
		for i := range a {
			wants["not result a"] = append(wants["not result a"], ^a[i])
		}
		for line, want := range wants {
			transactLine(entries, "bitop "+line, nil)
			if !bytes.Equal(result.Value, want) {
				t.Fatalf("bitop %s: got %x, want %x", line, result.Value, want)
			}
		}
	})
}
