package peer

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// codec writes a message, or reads one. Each form has one function, code and its name, that serves
// both: it codes the parts in their order.
//
// What is written may be in use elsewhere, so these functions only change it while reading. What
// was read shares the memory of data. Reading allocates in proportion to data, whatever that
// claims.
type codec struct {
	data    []byte // what is written, or what is left to read
	writing bool
	err     error // the first one of reading, after which data is empty
	// clock observes all timestamps that are read, unless it is nil.
	clock *version.Clock
	// repeated: data answers a question that may have arrived before.
	repeated bool
	// contentType is the one that was read last.
	contentType string
}

// checkEnd returns the first error of reading, or one if anything is left.
func (c *codec) checkEnd() error {
	if len(c.data) > 0 {
		c.fail("%d trailing bytes", len(c.data))
	}
	return c.err
}

// fail ends reading. It does nothing while writing, because nodes only have valid records.
func (c *codec) fail(format string, args ...any) {
	if c.writing {
		return
	}
	if c.err == nil {
		c.err = fmt.Errorf("%w: %s", web.ErrBadMessage, fmt.Sprintf(format, args...))
	}
	c.data = nil
}

// check fails with the error of valid, which is about what was read without one.
func (c *codec) check(valid func() error) {
	if c.writing || c.err != nil {
		return
	}
	if err := valid(); err != nil {
		c.fail("%v", err)
	}
}

// grow makes room for writing n more bytes.
func (c *codec) grow(n int) {
	if c.writing {
		c.data = slices.Grow(c.data, n)
	}
}

// take reads n bytes.
func (c *codec) take(n uint64) []byte {
	if n > uint64(len(c.data)) {
		c.fail("truncated")
		return nil
	}
	taken := c.data[:n:n]
	c.data = c.data[n:]
	return taken
}

// codeNumber codes a number from 0 to most in as few bytes as it needs.
func codeNumber[N ~int | ~int64 | ~uint64](c *codec, n *N, most uint64) {
	if c.writing {
		c.data = binary.AppendUvarint(c.data, uint64(*n))
		return
	}
	read, size := binary.Uvarint(c.data)
	switch {
	case size <= 0:
		c.fail("truncated, or a number overflows 64 bits")
	case read > most:
		c.fail("number %d exceeds the limit of %d", read, most)
	default:
		c.data = c.data[size:]
		*n = N(read)
	}
}

// codeFixed codes a number in 8 bytes.
func codeFixed[N ~int64 | ~uint64](c *codec, n *N) {
	if c.writing {
		c.data = binary.BigEndian.AppendUint64(c.data, uint64(*n))
	} else if b := c.take(8); b != nil {
		*n = N(binary.BigEndian.Uint64(b))
	}
}

// codeFlags codes up to 8 flags in a byte, the first one in its lowest bit.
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

// appendText writes a length, and so many bytes.
func appendText[T string | []byte](data []byte, text T) []byte {
	return append(binary.AppendUvarint(data, uint64(len(text))), text...)
}

// codeBytes codes a length, and so many bytes.
func codeBytes(c *codec, b *[]byte) {
	if c.writing {
		c.data = appendText(c.data, *b)
		return
	}
	var n uint64
	codeNumber(c, &n, math.MaxUint64)
	*b = c.take(n)
}

// codeText codes a text of up to most bytes like codeBytes.
func codeText(c *codec, text *string, most int) {
	if c.writing {
		c.data = appendText(c.data, *text)
		return
	}
	var n uint64
	codeNumber(c, &n, uint64(most))
	if taken := c.take(n); string(taken) != *text { // a comparison takes no memory
		*text = string(taken)
	}
}

// codeList codes how many items there are, and each of them. An item has at least size bytes.
func codeList[T any](c *codec, items *[]T, size int, codeItem func(*codec, *T)) {
	n := len(*items)
	codeNumber(c, &n, math.MaxInt)
	if !c.writing {
		if n > len(c.data)/size {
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

// codeTimestamp codes a timestamp in 12 bytes.
func codeTimestamp(c *codec, t *version.Timestamp) {
	codeFixed(c, &t.Wall)
	if c.writing {
		c.data = binary.BigEndian.AppendUint32(c.data, t.Logical)
		return
	}
	if b := c.take(4); b != nil {
		t.Logical = binary.BigEndian.Uint32(b)
	}
	if c.check(t.Valid); c.err == nil && c.clock != nil {
		c.clock.Observe(*t)
	}
}

// codeVersion codes the version of a write in version.Size bytes.
func codeVersion(c *codec, v *version.Version) {
	codeTimestamp(c, &v.Timestamp)
	codeFixed(c, &v.Origin)
	codeFixed(c, &v.Counter)
	if v.Origin == 0 || v.Counter == 0 {
		c.fail("version %v does not identify a write", *v)
	}
}

// codeSeen codes a seen set. nil is written like an empty one.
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
