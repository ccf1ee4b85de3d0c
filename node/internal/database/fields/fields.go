package fields

import "encoding/binary"

// Append appends a byte string to b.
func Append[T string | []byte](b []byte, field T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(field))), field...)
}

// AppendNumbers appends numbers to b.
func AppendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// AppendFlags appends each flag as a number.
func AppendFlags(b []byte, flags ...bool) []byte {
	for _, isSet := range flags {
		b = append(b, 0)
		if isSet {
			b[len(b)-1] = 1
		}
	}
	return b
}

// Reader reads fields. After an error it returns zeros.
type Reader struct {
	rest      []byte
	hasFailed bool
}

// NewReader returns a reader of b. The byte strings that it returns share their memory with b.
func NewReader(b []byte) *Reader { return &Reader{rest: b} }

// Number reads a number.
func (r *Reader) Number() uint64 {
	value, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.Fail()
		return 0
	}
	r.rest = r.rest[n:]
	return value
}

// Fail makes the input invalid.
func (r *Reader) Fail() { *r = Reader{hasFailed: true} }

// Flag reads a flag.
func (r *Reader) Flag() bool { return r.Number() != 0 }

// Count reads the number of the following items, each of which takes at least a byte.
func (r *Reader) Count() int {
	n := r.Number()
	if n > uint64(len(r.rest)) {
		r.Fail()
		return 0
	}
	return int(n)
}

// Bytes reads a byte string.
func (r *Reader) Bytes() []byte {
	n := r.Count()
	field := r.rest[:n:n]
	r.rest = r.rest[n:]
	return field
}

// Rest returns the input that has not been read.
func (r *Reader) Rest() []byte { return r.rest }

// IsComplete reports whether all input has been read without an error.
func (r *Reader) IsComplete() bool { return !r.hasFailed && len(r.rest) == 0 }

// List reads a count, and that many items with read. It stops at the first error, so nested lists allocate memory
// only in proportion to the input.
func List[T any](r *Reader, read func(*Reader) T) (items []T) {
	for n := r.Count(); n > 0 && !r.hasFailed; n-- {
		items = append(items, read(r))
	}
	return items
}
