package command

import (
	"bytes"
	"math"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// bitField is an integer of 1 to 64 bits at a bit offset, with the most significant bit first.
type bitField struct {
	offset, width int64
	signed        bool
}

// overflowMode is what BITFIELD does with a result that does not fit its field.
type overflowMode int

const (
	overflowWrap overflowMode = iota
	overflowSaturate
	overflowFail
)

// fieldAction is a subcommand of BITFIELD that accesses a field.
type fieldAction int

const (
	fieldGet fieldAction = iota
	fieldSet
	fieldIncrement
)

// fieldOperation is one GET, SET or INCRBY of a BITFIELD command.
type fieldOperation struct {
	bitField
	action   fieldAction
	operand  int64
	overflow overflowMode
}

// bitfield implements
//
//	BITFIELD key [GET type offset | SET type offset value | INCRBY type offset increment |
//	    OVERFLOW WRAP|SAT|FAIL] ...
//
// As in Redis, the value grows to hold every written field, even if OVERFLOW FAIL skips the write.
func bitfield(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	operations, reply := parseFieldOperations(args[2:])
	if reply.Kind == resp.Error {
		return reply
	}
	written := writtenLength(operations)
	if written == 0 {
		return applyFieldOperations(operations, entry.Value)
	}
	length := max(written, int64(len(entry.Value)))
	if reply, ok := entry.fits(length); !ok {
		return reply
	}
	value := extended(entry.Value, length)
	reply = applyFieldOperations(operations, value)
	if !bytes.Equal(value, entry.Value) {
		entry.set(value, entry.ExpiresAt)
	}
	return reply
}

// bitfieldReadOnly implements BITFIELD_RO key [GET type offset] ...
func bitfieldReadOnly(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	operations, reply := parseFieldOperations(args[2:])
	if reply.Kind == resp.Error {
		return reply
	}
	if writtenLength(operations) > 0 {
		return resp.Errorf("ERR BITFIELD_RO only supports the GET subcommand")
	}
	return applyFieldOperations(operations, entry.Value)
}

// writtenLength returns the number of bytes that holds all written fields, or 0 if there are none.
func writtenLength(operations []fieldOperation) (length int64) {
	for _, op := range operations {
		if op.action != fieldGet {
			length = max(length, (op.offset+op.width+7)/8)
		}
	}
	return length
}

func parseFieldOperations(args [][]byte) (operations []fieldOperation, reply resp.Reply) {
	overflow := overflowWrap
	for len(args) > 0 {
		if isOption(args[0], "OVERFLOW") && len(args) >= 2 {
			if overflow = overflowMode(optionIndex(args[1], "WRAP", "SAT", "FAIL")); overflow < 0 {
				return nil, resp.Errorf("ERR Invalid OVERFLOW type specified")
			}
			args = args[2:]
			continue
		}
		op := fieldOperation{action: fieldAction(optionIndex(args[0], "GET", "SET", "INCRBY")), overflow: overflow}
		count := 4
		if op.action == fieldGet {
			count = 3
		}
		if op.action < 0 || len(args) < count {
			return nil, errSyntax
		}
		op.bitField, reply = parseBitField(args[1], args[2])
		if reply.Kind == resp.Error {
			return nil, reply
		}
		if op.action != fieldGet {
			var ok bool
			op.operand, ok = parseInteger(args[3])
			if !ok {
				return nil, errNotInteger
			}
		}
		operations = append(operations, op)
		args = args[count:]
	}
	return operations, resp.Reply{}
}

// optionIndex returns the position of arg among options, ignoring case, or -1.
func optionIndex(arg []byte, options ...string) int {
	return slices.IndexFunc(options, func(option string) bool { return isOption(arg, option) })
}

var errFieldType = resp.Errorf("ERR Invalid bitfield type. Use something like i16 u8. " +
	"Note that u64 is not supported but i64 is.")

// parseBitField parses a type such as "i16" and an offset. The offset "#n" means n times the width.
func parseBitField(kind, offset []byte) (f bitField, reply resp.Reply) {
	f.signed = bytes.HasPrefix(kind, []byte("i"))
	if !f.signed && !bytes.HasPrefix(kind, []byte("u")) {
		return f, errFieldType
	}
	var ok bool
	f.width, ok = parseInteger(kind[1:])
	if !ok || f.width < 1 || f.width > 64 || f.width == 64 && !f.signed {
		return f, errFieldType
	}
	offset, isIndex := bytes.CutPrefix(offset, []byte("#"))
	f.offset, ok = parseBit(offset)
	if isIndex {
		f.offset *= f.width
	}
	if !ok || f.offset >= maxBits {
		return f, errBitOffset
	}
	return f, resp.Reply{}
}

// applyFieldOperations modifies value in place. value must be long enough for all written fields.
func applyFieldOperations(operations []fieldOperation, value []byte) resp.Reply {
	replies := make([]resp.Reply, len(operations))
	for i, op := range operations {
		replies[i] = op.apply(value)
	}
	return resp.List(replies...)
}

func (op fieldOperation) apply(value []byte) resp.Reply {
	before := op.read(value)
	if op.action == fieldGet {
		return resp.Number(before)
	}
	base := before
	if op.action == fieldSet {
		base = 0
	}
	after := base + op.operand // It may wrap around, which leaves the low bits correct.
	if limit, overflows := op.exceededLimit(base); overflows && op.overflow == overflowFail {
		return resp.Reply{Kind: resp.Null}
	} else if overflows && op.overflow == overflowSaturate {
		after = limit
	}
	op.write(value, after)
	if op.action == fieldSet {
		return resp.Number(before)
	}
	return resp.Number(op.read(value))
}

// exceededLimit returns the minimum or maximum of the field if base + operand lies beyond it.
func (op fieldOperation) exceededLimit(base int64) (limit int64, overflows bool) {
	low := int64(0)
	high := int64(math.MaxInt64) >> (63 - min(op.width, 63))
	if op.signed {
		high = math.MaxInt64 >> (64 - op.width)
		low = -high - 1
	}
	switch {
	case op.operand > 0:
		return high, base > high-op.operand
	case op.operand < 0 && op.action == fieldSet && !op.signed:
		return high, true // Redis reads the operand as a large unsigned number.
	case op.operand < 0 && !op.signed:
		return low, base+op.operand < low
	}
	return low, base < low-op.operand
}

func (f bitField) read(value []byte) (n int64) {
	for i := range f.width {
		n = n<<1 | bitAt(value, f.offset+i)
	}
	if unused := 64 - f.width; f.signed {
		return n << unused >> unused // This extends the sign.
	}
	return n
}

// write stores the low bits of n.
func (f bitField) write(value []byte, n int64) {
	for position := f.offset + f.width - 1; position >= f.offset; position, n = position-1, n>>1 {
		shift := 7 - position%8
		value[position/8] = value[position/8]&^(1<<shift) | byte(n&1)<<shift
	}
}
