package peer

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// codec encodes or decodes a message. Each wire type has a single function, named codeX, that
// serves both directions by visiting the fields in wire order. The encoder and the decoder
// therefore cannot diverge.
//
// A value that is being encoded may be in use elsewhere, so these functions modify their argument
// only when decoding. Decoded byte slices alias data. Decoding allocates memory in proportion to
// len(data), regardless of the lengths that the input claims.
type codec struct {
	data    []byte // the output so far, or the remaining input
	writing bool   // true when encoding
	err     error  // the first decoding error; data is empty once it is set
	// clock, if not nil, observes every decoded timestamp.
	clock *version.Clock
	// repeated is set if data is the response to a request that may have arrived twice.
	repeated bool
	// contentType is the most recently decoded content type.
	contentType string
}

// checkEnd returns the first decoding error, or an error if input remains.
func (c *codec) checkEnd() error {
	if len(c.data) > 0 {
		c.fail("%d trailing bytes", len(c.data))
	}
	return c.err
}

// fail records a decoding error and discards the remaining input. It does nothing when encoding,
// because a node holds only valid records.
func (c *codec) fail(format string, args ...any) {
	if c.writing {
		return
	}
	if c.err == nil {
		c.err = fmt.Errorf("%w: %s", errkind.ErrBadMessage, fmt.Sprintf(format, args...))
	}
	c.data = nil
}

// check validates a decoded value, unless decoding has already failed.
func (c *codec) check(valid func() error) {
	if c.writing || c.err != nil {
		return
	}
	if err := valid(); err != nil {
		c.fail("%v", err)
	}
}

// grow reserves capacity for n more bytes of output.
func (c *codec) grow(n int) {
	if c.writing {
		c.data = slices.Grow(c.data, n)
	}
}

// take consumes n bytes of input. It fails and returns nil if fewer remain.
func (c *codec) take(n uint64) []byte {
	if n > uint64(len(c.data)) {
		c.fail("truncated")
		return nil
	}
	taken := c.data[:n:n]
	c.data = c.data[n:]
	return taken
}

// codeNumber encodes or decodes a number in the range [0, limit] as a uvarint.
func codeNumber[N ~int | ~int64 | ~uint64](c *codec, n *N, limit uint64) {
	if c.writing {
		c.data = binary.AppendUvarint(c.data, uint64(*n))
		return
	}
	read, size := binary.Uvarint(c.data)
	switch {
	case size <= 0:
		c.fail("truncated, or a number overflows 64 bits")
	case read > limit:
		c.fail("number %d exceeds the limit of %d", read, limit)
	default:
		c.data = c.data[size:]
		*n = N(read)
	}
}

// codeFixed encodes or decodes a number as 8 big-endian bytes.
func codeFixed[N ~int64 | ~uint64](c *codec, n *N) {
	if c.writing {
		c.data = binary.BigEndian.AppendUint64(c.data, uint64(*n))
	} else if b := c.take(8); b != nil {
		*n = N(binary.BigEndian.Uint64(b))
	}
}

// codeFlags encodes or decodes up to 8 flags as one byte, with the first flag in the lowest bit.
// Unknown bits are a decoding error.
func codeFlags(c *codec, flags ...*bool) {
	if c.writing {
		var all byte
		for i, flag := range flags {
			if *flag {
				all |= 1 << i
			}
		}
		c.data = append(c.data, all)
	} else if b := c.take(1); b != nil {
		for i, flag := range flags {
			*flag = b[0]&(1<<i) != 0
		}
		if b[0]>>len(flags) != 0 {
			c.fail("unknown flags %#x", b[0])
		}
	}
}

// appendText appends text to data, prefixed with its length as a uvarint.
func appendText[T string | []byte](data []byte, text T) []byte {
	return append(binary.AppendUvarint(data, uint64(len(text))), text...)
}

// codeBytes encodes or decodes a length-prefixed byte slice.
func codeBytes(c *codec, b *[]byte) {
	if c.writing {
		c.data = appendText(c.data, *b)
		return
	}
	var n uint64
	codeNumber(c, &n, math.MaxUint64)
	*b = c.take(n)
}

// codeText encodes or decodes a length-prefixed string of at most limit bytes.
func codeText(c *codec, text *string, limit int) {
	if c.writing {
		c.data = appendText(c.data, *text)
		return
	}
	var n uint64
	codeNumber(c, &n, uint64(limit))
	if taken := c.take(n); string(taken) != *text { // avoids an allocation if the text is unchanged
		*text = string(taken)
	}
}

// codeList encodes or decodes a count followed by the items. minSize is the smallest encoded size
// of an item, which lets the decoder reject an impossible count before allocating.
func codeList[T any](c *codec, items *[]T, minSize int, codeItem func(*codec, *T)) {
	n := len(*items)
	codeNumber(c, &n, math.MaxInt)
	if !c.writing {
		if n > len(c.data)/minSize {
			c.fail("claims %d items in %d bytes", n, len(c.data))
			n = 0
		}
		*items = make([]T, n)
	}
	for i := 0; i < n && c.err == nil; i++ {
		codeItem(c, &(*items)[i])
	}
}

func codeKey(c *codec, key *string) {
	codeText(c, key, replication.MaxKeyBytes)
	c.check(func() error { return replication.ValidKey(*key) })
}

// codeTimestamp encodes or decodes a timestamp as 12 bytes.
func codeTimestamp(c *codec, t *version.Timestamp) {
	codeFixed(c, &t.Wall)
	if c.writing {
		c.data = binary.BigEndian.AppendUint32(c.data, t.Logical)
		return
	}
	if b := c.take(4); b != nil {
		t.Logical = binary.BigEndian.Uint32(b)
	}
	c.check(t.Valid)
	if c.err == nil && c.clock != nil {
		c.clock.Observe(*t)
	}
}

// codeVersion encodes or decodes the version of a write as version.Size bytes.
func codeVersion(c *codec, v *version.Version) {
	codeTimestamp(c, &v.Timestamp)
	codeFixed(c, &v.Origin)
	codeFixed(c, &v.Counter)
	if v.Origin == 0 || v.Counter == 0 {
		c.fail("version %v does not identify a write", *v)
	}
}

// codeSeen encodes or decodes a seen set. A nil set is encoded as an empty set.
func codeSeen(c *codec, set **seen.Set) {
	if c.writing {
		c.data, _ = cmp.Or(*set, new(seen.Set)).AppendBinary(c.data) // the error is always nil
		return
	}
	*set = new(seen.Set)
	if c.err != nil {
		return
	}
	read, rest, err := seen.Decode(c.data)
	if err != nil {
		c.fail("%v", err)
		return
	}
	*set = read
	c.data = rest
}
