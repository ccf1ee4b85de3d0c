package rdb

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"iter"
	"slices"
	"strconv"
)

// maxString is twice the default limit of Redis for a string.
const maxString = 1 << 30

// jones is the table of the CRC-64 variant that Redis uses.
var jones = crc64.MakeTable(0x95ac9329ac4bc9b5)

// input decodes numbers and strings. After the first error, all reads return zero values, so
// callers check err only when they need a result.
type input struct {
	in       *bufio.Reader
	offset   int64
	checksum uint64 // of the bytes before offset
	err      error
	scratch  [8]byte
}

func (d *input) fail(err error) {
	if d.err == nil {
		d.err = err
	}
}

func (d *input) failCorrupt(cause string) {
	d.fail(fmt.Errorf("%w: %s near byte %d", ErrCorrupt, cause, d.offset))
}

func (d *input) readFull(p []byte) {
	if d.err != nil {
		return
	}
	n, err := io.ReadFull(d.in, p)
	d.offset += int64(n)
	d.checksum = ^crc64.Update(^d.checksum, jones, p[:n]) // unlike crc64, Redis does not invert the sum
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		d.failCorrupt("it is truncated")
	}
	d.fail(err)
}

// readFixed reads a little-endian number of up to 8 bytes.
func (d *input) readFixed(size int) uint64 {
	clear(d.scratch[:])
	d.readFull(d.scratch[:size])
	return binary.LittleEndian.Uint64(d.scratch[:])
}

// readBytes allocates only as the bytes arrive, because the length may be corrupt.
func (d *input) readBytes(length uint64) (data []byte) {
	if length > maxString {
		d.failCorrupt("a string exceeds 1 GiB")
	}
	for d.err == nil && len(data) < int(length) {
		start := len(data)
		step := min(int(length)-start, max(start, 64<<10))
		data = slices.Grow(data, step)[:start+step]
		d.readFull(data[start:])
	}
	return data
}

// readLength reads a variable-length number.
func (d *input) readLength() uint64 { return d.finishLength(d.readFixed(1)) }

func (d *input) finishLength(first uint64) uint64 {
	switch {
	case first < 0x40:
		return first
	case first < 0x80:
		return first&0x3f<<8 | d.readFixed(1)
	case first == 0x80:
		d.readFull(d.scratch[:4])
		return uint64(binary.BigEndian.Uint32(d.scratch[:]))
	case first == 0x81:
		d.readFull(d.scratch[:])
		return binary.BigEndian.Uint64(d.scratch[:])
	}
	d.failCorrupt("invalid length")
	return 0
}

func (d *input) skipLengths(count int) {
	for range count {
		d.readLength()
	}
}

// counted reads a count and iterates that many times, or until an error occurs.
func (d *input) counted() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for i := range d.readLength() {
			if d.err != nil || !yield(i) {
				return
			}
		}
	}
}

// readString reads a string, which is stored literally, as an integer, or compressed.
func (d *input) readString() string {
	switch first := d.readFixed(1); first {
	case 0xc0, 0xc1, 0xc2:
		size := 1 << (first - 0xc0)
		return formatSigned(d.readFixed(size), 8*size)
	case 0xc3:
		compressed := d.readLength()
		length := d.readLength()
		data, ok := decompress(d.readBytes(compressed), length)
		if !ok {
			d.failCorrupt("invalid compressed string")
		}
		return string(data)
	default:
		return string(d.readBytes(d.finishLength(first)))
	}
}

// formatSigned formats the lowest bits of n as a number in two's complement.
func formatSigned(n uint64, bits int) string {
	return strconv.FormatInt(int64(n<<(64-bits))>>(64-bits), 10)
}

// decompress expands LZF data, which consists of literal runs and references to earlier output.
func decompress(in []byte, length uint64) (out []byte, ok bool) {
	const maxRatio = 88 // a reference of 3 bytes yields at most 264
	if length > min(maxString, maxRatio*uint64(len(in))) {
		return nil, false
	}
	out = make([]byte, 0, length)
	for len(in) >= 2 && len(out) < int(length) {
		count := int(in[0] >> 5)
		low := int(in[0] & 0x1f)
		in = in[1:]
		if count == 0 {
			if low >= len(in) {
				return nil, false
			}
			out = append(out, in[:low+1]...)
			in = in[low+1:]
			continue
		}
		if count == 7 {
			count += int(in[0])
			in = in[1:]
		}
		if len(in) == 0 {
			return nil, false
		}
		from := len(out) - 1 - (low<<8 | int(in[0]))
		if from < 0 {
			return nil, false
		}
		in = in[1:]
		for i := range count + 2 { // the reference may overlap its own output
			out = append(out, out[from+i])
		}
	}
	return out, len(in) == 0 && len(out) == int(length)
}
