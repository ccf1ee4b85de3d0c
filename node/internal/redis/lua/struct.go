package lua

import (
	"math"
	"strings"
)

// structFunctions implements the struct library of Redis, which converts between values and binary
// records. Sizes and the default byte order are those of amd64 on every platform, so that all nodes
// produce the same bytes.
var structFunctions = map[string]func(Call) []Value{
	"pack":   structPack,
	"unpack": structUnpack,
	"size":   structSize,
}

const (
	// maxIntegerSize is the largest n in the options in and In. Bytes beyond the eighth are zero.
	maxIntegerSize = 32
	// defaultAlignment is the alignment that the option ! selects without a number.
	defaultAlignment = 8
)

// structFormat iterates over the fields of a format string, which is the first argument of a call.
type structFormat struct {
	Call
	rest        string
	isBigEndian bool
	alignment   int

	// option and size describe the current field. size is 0 for the strings s and c0, and for
	// options that are not fields.
	option byte
	size   int
}

func newStructFormat(c Call) *structFormat {
	text := c.text(0)
	c.chargeScan(text)
	text, _, _ = strings.Cut(text, "\x00") // The format is a C string in Redis.
	return &structFormat{Call: c, rest: text, alignment: 1}
}

// next advances to the next option. It returns false at the end of the format.
func (f *structFormat) next() bool {
	if f.rest == "" {
		return false
	}
	f.Work(4)
	f.option = f.rest[0]
	f.rest = f.rest[1:]
	f.size = 0
	switch f.option {
	case 'b', 'B', 'x':
		f.size = 1
	case 'h', 'H':
		f.size = 2
	case 'f':
		f.size = 4
	case 'l', 'L', 'T', 'd':
		f.size = 8
	case 'c':
		f.size = f.count(1)
	case 'i', 'I':
		f.size = f.count(4)
		if f.size > maxIntegerSize {
			f.Failf("integral size %d is larger than limit of %d", f.size, maxIntegerSize)
		}
	}
	return true
}

// count reads the number that follows an option, or returns fallback if there is none.
func (f *structFormat) count(fallback int) int {
	length := f.countWhile(f.rest, isDigit)
	if length == 0 {
		return fallback
	}
	f.Work(length / loopBytesPerStep)
	n := int64(0)
	for i := range length {
		n = 10*n + int64(f.rest[i]-'0')
		if n > math.MaxInt32 {
			f.Failf("integral size overflow")
		}
	}
	f.rest = f.rest[length:]
	return int(n)
}

// padding returns the number of bytes that align the current field if it would start at offset.
func (f *structFormat) padding(offset int) int {
	if f.size == 0 || f.option == 'c' {
		return 0
	}
	unit := min(f.size, f.alignment)
	// A mask instead of a remainder gives the same layout as Redis for sizes such as i3.
	return (unit - offset&(unit-1)) & (unit - 1)
}

// applyControl applies an option that is not a field: a space, the byte order or the alignment.
func (f *structFormat) applyControl() {
	switch f.option {
	case ' ':
	case '<', '>':
		f.isBigEndian = f.option == '>'
	case '!':
		f.alignment = f.count(defaultAlignment)
		if f.alignment == 0 || f.alignment&(f.alignment-1) != 0 {
			f.Failf("alignment %d is not a power of 2", f.alignment)
		}
	default:
		f.failArg(0, "invalid format option '"+byteString(f.option)+"'")
	}
}

func structPack(c Call) []Value {
	f := newStructFormat(c)
	c.Args = c.join(c.Args, one(nil)) // Redis reports a missing value as nil.
	out := buffer{machine: c.Machine}
	arg := 1
	for f.next() {
		out.write(strings.Repeat("\x00", f.padding(out.text.Len())))
		switch f.option {
		case 'b', 'B', 'h', 'H', 'l', 'L', 'T', 'i', 'I':
			out.write(f.encode(twosComplement(c.number(arg))))
		case 'f':
			out.write(f.encode(uint64(math.Float32bits(float32(c.number(arg))))))
		case 'd':
			out.write(f.encode(math.Float64bits(c.number(arg))))
		case 's':
			out.write(c.text(arg))
			out.write("\x00")
		case 'c':
			text := c.text(arg)
			if len(text) < f.size {
				c.failArg(arg+1, "string too short") // Redis names the following argument.
			}
			if f.size > 0 {
				text = text[:f.size]
			}
			out.write(text)
		case 'x':
			out.write("\x00")
			continue
		default:
			f.applyControl()
			continue
		}
		arg++
	}
	return one(out.String())
}

// twosComplement truncates n to an integer between -2^63 and 2^64 - 1, and returns its bits.
func twosComplement(n float64) uint64 {
	if n >= 1<<63 && n < 1<<64 {
		return uint64(n)
	}
	return uint64(Integer(n))
}

// encode returns n in the size and byte order of the current field.
func (f *structFormat) encode(n uint64) string {
	var b [maxIntegerSize]byte
	for i := range min(f.size, 8) {
		if f.isBigEndian {
			b[f.size-1-i] = byte(n >> (8 * i))
		} else {
			b[i] = byte(n >> (8 * i))
		}
	}
	return string(b[:f.size])
}

// decodeUnsigned returns the low 64 bits of the integer in data.
func decodeUnsigned(data string, isBigEndian bool) (n uint64) {
	for i := range len(data) {
		if isBigEndian {
			n = n<<8 | uint64(data[i])
		} else {
			n |= uint64(data[i]) << (8 * i)
		}
	}
	return n
}

// structUnpack returns the values of the fields, followed by the position after the last field.
func structUnpack(c Call) []Value {
	f := newStructFormat(c)
	data := c.text(1)
	offset := c.integerOr(2, 1) - 1
	if offset == -1 {
		c.failArg(2, "offset must be 1 or greater")
	}
	take := func(size int) string {
		if offset < 0 || size < 0 || size > len(data)-offset {
			c.failArg(1, "data string too short")
		}
		offset += size
		return data[offset-size : offset]
	}
	var results []Value
	for f.next() {
		take(f.padding(offset))
		field := take(f.size)
		var v Value
		switch f.option {
		case 'b', 'h', 'l', 'i':
			v = float64(signExtend(decodeUnsigned(field, f.isBigEndian), f.size))
		case 'B', 'H', 'L', 'T', 'I':
			v = float64(decodeUnsigned(field, f.isBigEndian))
		case 'f':
			v = float64(math.Float32frombits(uint32(decodeUnsigned(field, f.isBigEndian))))
		case 'd':
			v = math.Float64frombits(decodeUnsigned(field, f.isBigEndian))
		case 's':
			length := strings.IndexByte(data[offset:], 0)
			if length < 0 {
				c.chargeScan(data)
				c.Failf("unfinished string in data")
			}
			v = take(length + 1)[:length]
			c.chargeScan(v)
		case 'c':
			if f.size == 0 { // The previous value is the length, and is not returned.
				length := f.lastNumber(results)
				results = results[:len(results)-1]
				field = take(length)
			}
			v = field
		case 'x':
			continue
		default:
			f.applyControl()
			continue
		}
		c.Alloc(2 * valueBytes) // The list of results grows by doubling.
		results = append(results, v)
	}
	return append(results, float64(offset+1))
}

// lastNumber returns the length for the option c0.
func (f *structFormat) lastNumber(results []Value) int {
	if len(results) > 0 {
		if n, ok := f.toNumber(results[len(results)-1]); ok {
			return int(Integer(n))
		}
	}
	f.Failf("format 'c0' needs a previous size")
	return 0
}

func structSize(c Call) []Value {
	f := newStructFormat(c)
	size := 0
	for f.next() {
		switch {
		case f.option == 's':
			c.failArg(0, "option 's' has no fixed size")
		case f.option == 'c' && f.size == 0:
			c.failArg(0, "option 'c0' has no fixed size")
		case !isDigit(f.option) && !isLetter(f.option): // Redis ignores unknown letters here.
			f.applyControl()
		}
		size += f.padding(size) + f.size
	}
	return one(float64(size))
}
