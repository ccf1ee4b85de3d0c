package lua

import (
	"encoding/binary"
	"math"
)

// msgpackFunctions implements the cmsgpack library of Redis. Like the original, it has no binary or
// extension types.
var msgpackFunctions = map[string]func(Call) []Value{
	"pack":         msgpackPack,
	"unpack":       func(c Call) []Value { return msgpackUnpack(c, 0, 0) },
	"unpack_one":   func(c Call) []Value { return msgpackUnpack(c, 1, c.integerOr(1, 0)) },
	"unpack_limit": func(c Call) []Value { return msgpackUnpack(c, c.integer(1), c.integerOr(2, 0)) },
}

// The first bytes of MessagePack values. A "fix" byte also holds a small length or number. The
// wider forms of a type follow each other, and each doubles the width of the previous one.
const (
	msgpackFixMap      = 0x80
	msgpackFixArray    = 0x90
	msgpackFixString   = 0xa0
	msgpackNil         = 0xc0
	msgpackFalse       = 0xc2
	msgpackTrue        = 0xc3
	msgpackFloat32     = 0xca
	msgpackFloat64     = 0xcb
	msgpackUint8       = 0xcc
	msgpackInt8        = 0xd0
	msgpackString8     = 0xd9
	msgpackArray16     = 0xdc
	msgpackMap16       = 0xde
	msgpackFixNegative = 0xe0
)

// maxPackDepth is the nesting at which pack writes nil instead of a table, as Redis does. This also
// ends tables that contain themselves.
const maxPackDepth = 16

func msgpackPack(c Call) []Value {
	if len(c.Args) == 0 {
		c.failArg(-1, "MessagePack pack needs input.")
	}
	w := &msgpackWriter{buffer{machine: c.Machine}}
	for _, v := range c.Args {
		w.value(v, 0)
	}
	return one(w.String())
}

type msgpackWriter struct{ buffer }

// head writes the first byte of a value, followed by the low width bytes of n in big-endian order.
func (w *msgpackWriter) head(first byte, n uint64, width int) {
	var b [9]byte
	binary.BigEndian.PutUint64(b[1:], n)
	b[8-width] = first
	w.write(string(b[8-width:]))
}

// shortest writes n in the narrowest form that holds it. first and width describe the narrowest form
// of its type.
func (w *msgpackWriter) shortest(first byte, n uint64, width int) {
	for width < 8 && n>>(8*width) != 0 {
		first++
		width *= 2
	}
	w.head(first, n, width)
}

// length writes the header of a string, array or map. Lengths below fixLimit fit into the byte fix.
func (w *msgpackWriter) length(n int, fix byte, fixLimit int, first byte, width int) {
	if n < fixLimit {
		w.head(fix|byte(n), 0, 0)
	} else {
		w.shortest(first, uint64(n), width)
	}
}

func (w *msgpackWriter) value(v Value, depth int) {
	w.machine.Work(2)
	switch v := v.(type) {
	case bool:
		if v {
			w.head(msgpackTrue, 0, 0)
		} else {
			w.head(msgpackFalse, 0, 0)
		}
	case float64:
		w.number(v)
	case string:
		w.length(len(v), msgpackFixString, 32, msgpackString8, 1)
		w.write(v)
	case *Table:
		if depth < maxPackDepth {
			w.table(v, depth+1)
		} else {
			w.head(msgpackNil, 0, 0)
		}
	default:
		w.head(msgpackNil, 0, 0)
	}
}

func (w *msgpackWriter) number(n float64) {
	switch i := Integer(n); {
	case float64(i) == n:
		w.integer(i)
	case float64(float32(n)) == n:
		w.head(msgpackFloat32, uint64(math.Float32bits(float32(n))), 4)
	default:
		w.head(msgpackFloat64, math.Float64bits(n), 8)
	}
}

func (w *msgpackWriter) integer(i int64) {
	switch {
	case i >= -32 && i <= math.MaxInt8:
		w.head(byte(i), 0, 0)
	case i > 0:
		w.shortest(msgpackUint8, uint64(i), 1)
	default:
		first := byte(msgpackInt8)
		width := 1
		for signExtend(uint64(i), width) != i {
			first++
			width *= 2
		}
		w.head(first, uint64(i), width)
	}
}

// table writes an array if the keys of t are exactly 1 to n, and a map otherwise.
func (w *msgpackWriter) table(t *Table, depth int) {
	m := w.machine
	count := 0
	for key, _, _ := m.Next(t, nil); key != nil; key, _, _ = m.Next(t, key) {
		count++
	}
	if count == t.Len() && len(t.entries) == t.deleted {
		w.length(count, msgpackFixArray, 16, msgpackArray16, 2)
		for _, v := range t.array {
			w.value(v, depth)
		}
		return
	}
	w.length(count, msgpackFixMap, 16, msgpackMap16, 2)
	for key, v, _ := m.Next(t, nil); key != nil; key, v, _ = m.Next(t, key) {
		w.value(key, depth)
		w.value(v, depth)
	}
}

// signExtend interprets the low width bytes of n as a signed integer.
func signExtend(n uint64, width int) int64 {
	unused := 8 * max(8-width, 0)
	return int64(n<<unused) >> unused
}
