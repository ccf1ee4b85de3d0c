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

	// These masks select the lower half of each group of eight, four and two registers in a word.
	lowFour = 0x0000000000ffffff
	lowTwo  = 0x00000fff00000fff
	lowOne  = 0x003f003f003f003f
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
	s := new(Sketch)
	if err := s.decode(value); err != nil {
		return nil, err
	}
	return s, nil
}

func hasHeader(value []byte, encoding byte) bool {
	return len(value) >= headerSize && string(value[:len(magic)]) == magic && value[encodingOffset] == encoding
}

func isDenseValue(value []byte) bool { return len(value) == MaxSize && hasHeader(value, dense) }

// cachedCount returns the count in the header of a value, and whether it is current.
func cachedCount(value []byte) (count int64, isCurrent bool) {
	cache := binary.LittleEndian.Uint64(value[cacheOffset:])
	return int64(cache &^ staleBit), cache&staleBit == 0
}

// decode is Decode into an empty sketch, which the caller can keep on its stack.
func (s *Sketch) decode(value []byte) error {
	switch {
	case isDenseValue(value):
		s.decodeDense(value[headerSize:])
	case !hasHeader(value, sparse):
		return ErrNotSketch
	case !s.decodeSparse(value[headerSize:]):
		return ErrCorrupt
	}
	s.cached, s.hasCached = cachedCount(value)
	return nil
}

// decodeDense unpacks eight registers from every six bytes. It moves apart groups of four, two and one registers.
func (s *Sketch) decodeDense(body []byte) {
	s.isDense = true
	for i := range registerCount / 8 {
		packed := (*[6]byte)(body[6*i:])
		word := uint64(binary.LittleEndian.Uint32(packed[:])) | uint64(binary.LittleEndian.Uint16(packed[4:]))<<32
		word = word&lowFour | word>>24<<32
		word = word&lowTwo | word<<4&(lowTwo<<16)
		word = word&lowOne | word<<2&(lowOne<<8)
		binary.LittleEndian.PutUint64(s.registers[8*i:], word)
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

func newHeader(encoding byte, cached int64, capacity int) []byte {
	header := make([]byte, headerSize, capacity)
	copy(header, magic)
	header[encodingOffset] = encoding
	binary.LittleEndian.PutUint64(header[cacheOffset:], uint64(cached)|staleBit)
	return header
}

// encodeDense reverses the steps of decodeDense.
func (s *Sketch) encodeDense() []byte {
	value := newHeader(dense, s.cached, MaxSize)[:MaxSize]
	for i := range registerCount / 8 {
		word := s.word(8 * i)
		word = word&lowOne | word&^lowOne>>2
		word = word&lowTwo | word&^lowTwo>>4
		word = word&lowFour | word>>32<<24
		packed := (*[6]byte)(value[headerSize+6*i:])
		binary.LittleEndian.PutUint32(packed[:], uint32(word))
		binary.LittleEndian.PutUint16(packed[4:], uint16(word>>32))
	}
	return value
}

// encodeSparse returns false if the sketch needs the dense encoding.
func (s *Sketch) encodeSparse() ([]byte, bool) {
	value := newHeader(sparse, s.cached, 4*headerSize)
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
