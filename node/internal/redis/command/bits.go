package command

import (
	"encoding/binary"
	"math/bits"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// maxBits is the number of bits in the longest value that the protocol allows.
const maxBits = 512 << 20 * 8

// parseBit parses a bit offset. Offset 0 is the most significant bit of the first byte.
func parseBit(text []byte) (int64, bool) {
	n, ok := parseInteger(text)
	return n, ok && n >= 0 && n < maxBits
}

var errBitOffset = resp.Errorf("ERR bit offset is not an integer or out of range")

// bitAt returns the bit at an offset. Bits beyond the end of the value are zero.
func bitAt(value []byte, position int64) int64 {
	if position/8 >= int64(len(value)) {
		return 0
	}
	return int64(value[position/8] >> (7 - position%8) & 1)
}

func getBit(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	position, ok := parseBit(args[2])
	if !ok {
		return errBitOffset
	}
	return resp.Number(bitAt(entry.Value, position))
}

func setBit(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	position, ok := parseBit(args[2])
	if !ok {
		return errBitOffset
	}
	bit := string(args[3])
	if bit != "0" && bit != "1" {
		return resp.Errorf("ERR bit is not an integer or out of range")
	}
	length := max(position/8+1, int64(len(entry.Value)))
	if reply, ok := entry.fits(length); !ok {
		return reply
	}
	before := bitAt(entry.Value, position)
	if entry.Exists && length == int64(len(entry.Value)) && before == int64(bit[0]-'0') {
		return resp.Number(before)
	}
	value := extended(entry.Value, length)
	value[position/8] &^= 1 << (7 - position%8)
	value[position/8] |= (bit[0] - '0') << (7 - position%8)
	entry.set(value, entry.ExpiresAt)
	return resp.Number(before)
}

// bitRange is the inclusive range of bits that BITCOUNT or BITPOS examines.
type bitRange struct {
	first, last int64
	// open is set if the command has no end argument.
	open bool
}

type rangeResolver func(first, last, length int64) (int64, int64, bool)

// parseBitRange parses "[start [end [BYTE|BIT]]]". It returns false if the range is empty for a value
// of length bytes. resolve is clip or clamp: in Redis, BITCOUNT and BITPOS differ in this respect.
func parseBitRange(args [][]byte, length int, resolve rangeResolver) (r bitRange, ok bool, reply resp.Reply) {
	r = bitRange{last: -1, open: len(args) < 2}
	if len(args) > 3 {
		return r, false, errSyntax
	}
	// The arguments are checked in Valkey's order, so that the same error is reported first.
	if len(args) > 0 {
		r.first, ok = parseInteger(args[0])
		if !ok {
			return r, false, errNotInteger
		}
	}
	unit := int64(8)
	if len(args) > 2 && isOption(args[2], "BIT") {
		unit = 1
	} else if len(args) > 2 && !isOption(args[2], "BYTE") {
		return r, false, errSyntax
	}
	if len(args) > 1 {
		r.last, ok = parseInteger(args[1])
		if !ok {
			return r, false, errNotInteger
		}
	}
	r.first, r.last, ok = resolve(r.first, r.last, int64(length)*8/unit)
	r.first *= unit
	r.last = r.last*unit + unit - 1
	return r, ok, reply
}

func bitCount(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	r, ok, reply := parseBitRange(args[2:], len(entry.Value), clip)
	if reply.Kind == resp.Error {
		return reply
	}
	if !ok {
		return resp.Number(0)
	}
	first := r.first / 8
	last := r.last / 8
	count := bits.OnesCount8(entry.Value[first] & r.mask(first))
	if first < last {
		count += countOnes(entry.Value[first+1:last]) + bits.OnesCount8(entry.Value[last]&r.mask(last))
	}
	return number(count)
}

// blockSize is the number of bytes that the loops over a bitmap process in one iteration.
const blockSize = 32

func wordAt(block *[blockSize]byte, i int) uint64 { return binary.LittleEndian.Uint64(block[8*i:]) }

func countOnes(data []byte) (count int) {
	for ; len(data) >= blockSize; data = data[blockSize:] {
		block := (*[blockSize]byte)(data)
		count += bits.OnesCount64(wordAt(block, 0)) + bits.OnesCount64(wordAt(block, 1)) +
			bits.OnesCount64(wordAt(block, 2)) + bits.OnesCount64(wordAt(block, 3))
	}
	for _, b := range data {
		count += bits.OnesCount8(b)
	}
	return count
}

// countLeading returns the number of bytes at the start of data that equal b.
func countLeading(data []byte, b byte) int64 {
	word := uint64(b) * 0x0101010101010101
	rest := data
	for ; len(rest) >= blockSize; rest = rest[blockSize:] {
		block := (*[blockSize]byte)(rest)
		if (wordAt(block, 0)^word)|(wordAt(block, 1)^word)|(wordAt(block, 2)^word)|(wordAt(block, 3)^word) != 0 {
			break
		}
	}
	for len(rest) > 0 && rest[0] == b {
		rest = rest[1:]
	}
	return int64(len(data) - len(rest))
}

// mask returns the bits of the byte at i that are in the range.
func (r bitRange) mask(i int64) byte {
	mask := byte(0xff)
	if i == r.first/8 {
		mask >>= r.first % 8
	}
	if i == r.last/8 {
		mask &= 0xff << (7 - r.last%8)
	}
	return mask
}

func bitPos(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	bit, ok := parseInteger(args[2])
	if !ok {
		return errNotInteger
	}
	if bit != 0 && bit != 1 {
		return resp.Errorf("ERR The bit argument must be 1 or 0.")
	}
	r, ok, reply := parseBitRange(args[3:], len(entry.Value), clamp)
	switch {
	case reply.Kind == resp.Error:
		return reply
	case !entry.Exists:
		return resp.Number(-bit)
	case !ok:
		return resp.Number(-1)
	}
	flip := byte(0)
	if bit == 0 {
		flip = 0xff
	}
	searched := entry.Value[:r.last/8+1]
	for i := r.first / 8; i <= r.last/8; i += 1 + countLeading(searched[i+1:], flip) {
		if found := (entry.Value[i] ^ flip) & r.mask(i); found != 0 {
			return resp.Number(i*8 + int64(bits.LeadingZeros8(found)))
		}
	}
	if bit == 0 && r.open {
		return resp.Number(int64(len(entry.Value)) * 8) // the value is padded with zeros
	}
	return resp.Number(-1)
}
