package hyperloglog

import (
	"encoding/binary"
	"errors"
)

// MaxSize is the length of a dense value, which is the longest that Encode returns.
const MaxSize = headerSize + registerCount*registerBits/8

const (
	magic          = "HYLL"
	encodingOffset = 4
	cacheOffset    = 8
	headerSize     = 16
	staleBit       = 1 << 63

	dense  = 0
	sparse = 1

	maxSparseSize = 3000 // including the header
	maxSparseRank = 32

	// rankTag and longGapTag mark the first byte of a run. A gap is a run of empty registers.
	rankTag     = 0x80
	longGapTag  = 0x40
	maxRankRun  = 4
	maxShortGap = 64
)

var (
	// ErrNotSketch is returned by Decode for a value without a valid header, and for a dense value of the wrong
	// length.
	ErrNotSketch = errors.New("the value is not a HyperLogLog")
	// ErrCorrupt is returned by Decode for a sparse value whose runs do not cover exactly all registers.
	ErrCorrupt = errors.New("the HyperLogLog is corrupt")
)

// Decode returns the sketch in a value, or ErrNotSketch or ErrCorrupt. It does not keep or change the value.
func Decode(value []byte) (*Sketch, error) {
	if len(value) < headerSize || string(value[:len(magic)]) != magic {
		return nil, ErrNotSketch
	}
	cache := binary.LittleEndian.Uint64(value[cacheOffset:])
	s := &Sketch{cached: int64(cache &^ staleBit), hasCached: cache&staleBit == 0}
	switch encoding := value[encodingOffset]; {
	case encoding == dense && len(value) == MaxSize:
		s.decodeDense(value[headerSize:])
	case encoding != sparse:
		return nil, ErrNotSketch
	case !s.decodeSparse(value[headerSize:]):
		return nil, ErrCorrupt
	}
	return s, nil
}

// decodeDense unpacks four registers from every three bytes.
func (s *Sketch) decodeDense(body []byte) {
	const mask = 1<<registerBits - 1
	s.isDense = true
	for i := range registerCount / 4 {
		packed := (*[3]byte)(body[3*i:])
		ranks := (*[4]uint8)(s.registers[4*i:])
		ranks[0] = packed[0] & mask
		ranks[1] = (packed[0]>>6 | packed[1]<<2) & mask
		ranks[2] = (packed[1]>>4 | packed[2]<<4) & mask
		ranks[3] = packed[2] >> 2
	}
}

// decodeSparse reports whether the runs are valid.
func (s *Sketch) decodeSparse(body []byte) bool {
	remaining := s.registers[:]
	for len(body) > 0 {
		first := body[0]
		body = body[1:]
		var rank uint8
		var length int
		switch {
		case first&rankTag != 0:
			rank = (first&^rankTag)/maxRankRun + 1
			length = int(first%maxRankRun) + 1
		case first&longGapTag == 0:
			length = int(first) + 1
		case len(body) == 0:
			return false
		default:
			length = int(first&^longGapTag)<<8 + int(body[0]) + 1
			body = body[1:]
		}
		if length > len(remaining) {
			return false
		}
		if rank > 0 {
			for i := range length {
				remaining[i] = rank
			}
		}
		remaining = remaining[length:]
	}
	return len(remaining) == 0
}

// Encode returns the sketch as a new value. Like every write in Redis, it marks the cached count as stale.
func (s *Sketch) Encode() []byte {
	if !s.isDense {
		if value, fits := s.encodeSparse(); fits {
			return value
		}
	}
	return s.encodeDense()
}

func (s *Sketch) newHeader(encoding byte, capacity int) []byte {
	header := make([]byte, headerSize, capacity)
	copy(header, magic)
	header[encodingOffset] = encoding
	binary.LittleEndian.PutUint64(header[cacheOffset:], uint64(s.cached)|staleBit)
	return header
}

func (s *Sketch) encodeDense() []byte {
	value := s.newHeader(dense, MaxSize)
	for i := range registerCount / 4 {
		ranks := (*[4]uint8)(s.registers[4*i:])
		value = append(value, ranks[0]|ranks[1]<<6, ranks[1]>>2|ranks[2]<<4, ranks[2]>>4|ranks[3]<<2)
	}
	return value
}

// encodeSparse returns false if the sketch needs the dense encoding.
func (s *Sketch) encodeSparse() ([]byte, bool) {
	value := s.newHeader(sparse, 4*headerSize)
	for remaining := s.registers[:]; len(remaining) > 0; {
		rank := remaining[0]
		length := runLength(remaining)
		switch {
		case rank > 0:
			value = append(value, rankTag|(rank-1)*maxRankRun|byte(length-1))
		case length > maxShortGap:
			value = binary.BigEndian.AppendUint16(value, longGapTag<<8|uint16(length-1))
		default:
			value = append(value, byte(length-1))
		}
		if rank > maxSparseRank || len(value) > maxSparseSize {
			return nil, false
		}
		remaining = remaining[length:]
	}
	return value, true
}

// runLength returns how many of the first registers one run can hold.
func runLength(registers []uint8) int {
	rank := registers[0]
	length := 1
	if rank > 0 {
		registers = registers[:min(len(registers), maxRankRun)]
	}
	// Most registers of a sparse sketch are in long gaps, which this loop skips eight at a time.
	for length+8 <= len(registers) && binary.LittleEndian.Uint64(registers[length:]) == 0 {
		length += 8
	}
	for length < len(registers) && registers[length] == rank {
		length++
	}
	return length
}
