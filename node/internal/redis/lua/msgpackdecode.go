package lua

import "math"

const (
	// maxUnpackDepth limits the nesting of arrays and maps, which the decoder follows recursively.
	maxUnpackDepth = 1000
	// unpackStack is the Go stack charged for one level of nesting.
	unpackStack = 512
)

// msgpackUnpack decodes up to limit values from the first argument, starting at the byte offset. The
// values are preceded by the offset of the next one, which is -1 at the end of the input. If limit
// and offset are both 0, it returns all values and no offset.
func msgpackUnpack(c Call, limit, offset int) []Value {
	source := c.text(0)
	switch {
	case offset < 0 || limit < 0:
		// Redis also reports the length of the input as the limit.
		c.Failf("Invalid request to unpack with offset of %d and limit of %d.", offset, len(source))
	case offset > len(source):
		c.Failf("Start offset %d greater than input length %d.", offset, len(source))
	}
	r := &msgpackReader{Call: c, rest: source[offset:]}
	isWhole := limit == 0 && offset == 0
	results := []Value{-1.0}
	for r.rest != "" && (isWhole || len(results) <= limit) {
		results = append(results, r.value(0))
	}
	if isWhole {
		return results[1:]
	}
	if r.rest != "" {
		results[0] = float64(len(source) - len(r.rest))
	}
	return results
}

// msgpackReader is a recursive-descent MessagePack decoder. It allocates only for values that it has
// read, never for a length that the input announces.
type msgpackReader struct {
	Call
	rest string
}

func (r *msgpackReader) take(n uint64) string {
	if n > uint64(len(r.rest)) {
		r.Failf("Missing bytes in input.")
	}
	taken := r.rest[:n]
	r.rest = r.rest[n:]
	return taken
}

// unsigned reads a big-endian integer of the given width in bytes.
func (r *msgpackReader) unsigned(width int) uint64 {
	return decodeUnsigned(r.take(uint64(width)), true)
}

func (r *msgpackReader) value(depth int) Value {
	r.Alloc(valueBytes)
	r.Work(4)
	switch first := r.take(1)[0]; {
	case first < msgpackFixMap, first >= msgpackFixNegative:
		return float64(int8(first))
	case first < msgpackFixArray:
		return r.table(uint64(first-msgpackFixMap), true, depth)
	case first < msgpackFixString:
		return r.table(uint64(first-msgpackFixArray), false, depth)
	case first < msgpackNil:
		return r.take(uint64(first - msgpackFixString))
	case first == msgpackNil:
		return nil
	case first == msgpackFalse, first == msgpackTrue:
		return first == msgpackTrue
	case first == msgpackFloat32:
		return float64(math.Float32frombits(uint32(r.unsigned(4))))
	case first == msgpackFloat64:
		return math.Float64frombits(r.unsigned(8))
	case first >= msgpackUint8 && first < msgpackInt8:
		return float64(int64(r.unsigned(1 << (first - msgpackUint8)))) // As in Redis, 2^63 wraps around.
	case first >= msgpackInt8 && first < msgpackInt8+4:
		width := 1 << (first - msgpackInt8)
		return float64(signExtend(r.unsigned(width), width))
	case first >= msgpackMap16:
		return r.table(r.unsigned(2<<(first-msgpackMap16)), true, depth)
	case first >= msgpackArray16:
		return r.table(r.unsigned(2<<(first-msgpackArray16)), false, depth)
	case first >= msgpackString8:
		return r.take(r.unsigned(1 << (first - msgpackString8)))
	}
	r.Failf("Bad data format in input.")
	return nil
}

// table reads the members of an array or a map.
func (r *msgpackReader) table(count uint64, isMap bool, depth int) *Table {
	if depth == maxUnpackDepth {
		r.Failf("Too many nested arrays and maps in input.")
	}
	r.Alloc(tableBytes)
	r.pushStack(unpackStack, r.site)
	t := &Table{}
	for i := range count {
		var key Value = float64(i + 1)
		if isMap {
			key = r.value(depth + 1)
		}
		r.rawSet(t, key, r.value(depth+1), r.inside())
	}
	r.stack -= unpackStack
	return t
}
