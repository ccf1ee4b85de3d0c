package backpressure

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/iotest"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

func TestReadBoundedReadsAllOrNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		content := rapid.SliceOfN(rapid.Byte(), 0, 3000).Draw(t, "content")
		limit := rapid.Int64Range(0, 3000).Draw(t, "limit")
		size := rapid.SampledFrom([]int64{-1, int64(len(content)), int64(len(content)) + 1}).Draw(t, "size")
		var src io.Reader = bytes.NewReader(content)
		src = rapid.SampledFrom([]io.Reader{
			src, iotest.OneByteReader(src), iotest.HalfReader(src), iotest.DataErrReader(src),
		}).Draw(t, "reader")
		got, err := ReadBounded(src, size, limit, nil)
		switch {
		case size > limit || size < 0 && int64(len(content)) > limit:
			if !errors.Is(err, errkind.ErrTooLarge) {
				t.Fatalf("%d bytes, size %d, limit %d: got %v, want ErrTooLarge", len(content), size, limit, err)
			}
		case size > int64(len(content)):
			if !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Fatalf("%d bytes, size %d: got %v, want unexpected EOF", len(content), size, err)
			}
		case err != nil || !bytes.Equal(got, content):
			t.Fatalf("%d bytes, size %d, limit %d: got %d bytes, %v", len(content), size, limit, len(got), err)
		}
	})
}

func TestReadBoundedTrustsNoLengthWithMemory(t *testing.T) {
	for _, size := range []int64{-1, 1 << 30} {
		largest := 0
		arrived := 0
		src := readerFunc(func(p []byte) (int, error) {
			if largest = max(largest, len(p)); arrived >= 5<<20 {
				return 0, io.ErrUnexpectedEOF
			}
			n := min(len(p), 1000)
			arrived += n
			return n, nil
		})
		if _, err := ReadBounded(src, size, 1<<30, nil); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatalf("got %v, want unexpected EOF", err)
		}
		if largest > 3*arrived+SmallBody {
			t.Errorf("size %d: %d bytes waited for while %d had arrived", size, largest, arrived)
		}
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }
