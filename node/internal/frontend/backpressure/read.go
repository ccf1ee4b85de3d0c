package backpressure

import (
	"io"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

// ReadBounded reads size bytes from src, or all of src if size is negative. It returns
// [errkind.ErrTooLarge] if that is more than limit.
//
// It does not trust size with memory. The buffer starts with at most [SmallBody]
// bytes, and grows to four times the bytes received, or twice if size is negative. Before it grows
// beyond SmallBody, ReadBounded calls reserve with the total that it needs, and returns any error
// unchanged. That is one call with size, or if size is negative one for each new capacity. reserve
// may be nil.
func ReadBounded(src io.Reader, size, limit int64, reserve func(int64) error) ([]byte, error) {
	if size > limit {
		return nil, errkind.ErrTooLarge
	}
	start := int64(512)
	reserved := int64(SmallBody)
	if size >= 0 {
		start = min(size, SmallBody)
	}
	b := make([]byte, 0, start)
	for int64(len(b)) != size {
		if len(b) == cap(b) {
			capacity := nextCapacity(int64(cap(b)), size, limit)
			if reserve != nil && capacity > reserved {
				reserved = max(capacity, size)
				if err := reserve(reserved); err != nil {
					return nil, err
				}
			}
			b = append(make([]byte, 0, capacity), b...)
		}
		n, err := src.Read(b[len(b):cap(b)])
		b = b[:len(b)+n]
		if int64(len(b)) > limit {
			return nil, errkind.ErrTooLarge
		}
		if err == io.EOF && size < 0 {
			return b, nil
		}
		if err == io.EOF && int64(len(b)) < size {
			return nil, io.ErrUnexpectedEOF
		}
		if err != nil && err != io.EOF {
			return nil, err
		}
	}
	return b, nil
}

// nextCapacity returns the capacity that replaces a full buffer. It grows more slowly if size is
// negative, because few bodies of unknown length are much longer than the part received.
func nextCapacity(full, size, limit int64) int64 {
	if size >= 0 {
		return min(4*full, size)
	}
	return min(2*full-1, limit) + 1 // one more byte reveals a body above the limit
}
