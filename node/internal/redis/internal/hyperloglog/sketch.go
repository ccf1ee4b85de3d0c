package hyperloglog

import (
	"encoding/binary"
	"math"
	"math/bits"
)

const (
	indexBits     = 14
	registerCount = 1 << indexBits
	// maxRank is the highest rank of an element. A dense value has room for higher ones, which Redis accepts.
	maxRank      = 64 - indexBits + 1
	registerBits = 6
	registerMask = 1<<registerBits - 1
)

// Sketch is a decoded counter. The zero value is empty. It shares no memory with values or elements, so an
// assignment copies it. It is not safe for concurrent use.
type Sketch struct {
	registers [registerCount]uint8
	isDense   bool
	// cached is the count in the header that Decode has read. It is current only if hasCached is set.
	cached    int64
	hasCached bool
}

// Add adds an element, and reports whether a register has changed.
func (s *Sketch) Add(element []byte) bool {
	index, rank := locate(element)
	if rank <= s.registers[index] {
		return false
	}
	s.registers[index] = rank
	s.hasCached = false
	return true
}

// locate returns the register and the rank of an element.
func locate(element []byte) (index int, rank uint8) {
	hash := murmur64A(element)
	return int(hash % registerCount), uint8(min(bits.TrailingZeros64(hash>>indexBits)+1, maxRank))
}

// word returns eight registers, of which the first has the given index.
func (s *Sketch) word(index int) uint64 { return binary.LittleEndian.Uint64(s.registers[index:]) }

// Merge adds all elements of other.
func (s *Sketch) Merge(other *Sketch) {
	// No rank uses the high bit of its byte, so one subtraction compares eight registers without a borrow.
	const highBits = 0x8080808080808080
	for i := 0; i < registerCount; i += 8 {
		ours := s.word(i)
		theirs := other.word(i)
		keep := ((ours | highBits) - theirs) & highBits >> 7 * 0xff
		binary.LittleEndian.PutUint64(s.registers[i:], ours&keep|theirs&^keep)
	}
	s.isDense = s.isDense || other.isDense
	s.hasCached = false
}

// Count returns the estimated number of distinct elements, which is at most math.MaxInt64. For a sketch that is
// unchanged since Decode, it returns the count that Redis has cached in the value, if there is one.
func (s *Sketch) Count() int64 {
	if s.hasCached {
		return s.cached
	}
	histogram := s.histogram()
	// The order of the operations determines the rounding, and must stay that of the paper's algorithm. Every
	// product that is added has a power of two as a factor, so fused multiply-add gives the same result.
	const m = float64(registerCount)
	denominator := m * tau(1-float64(histogram[maxRank])/m)
	for rank := maxRank - 1; rank > 0; rank-- {
		denominator = (denominator + float64(histogram[rank])) / 2
	}
	denominator += m * sigma(float64(histogram[0])/m)
	estimate := math.Round(m * m / (2 * math.Ln2) / denominator)
	if estimate >= math.MaxInt64 {
		return math.MaxInt64
	}
	return int64(estimate)
}

// histogram returns the number of registers with each rank.
func (s *Sketch) histogram() (counts [registerMask + 1]int32) {
	for i := 0; i < registerCount; i += 8 {
		if s.word(i) == 0 {
			counts[0] += 8
			continue
		}
		for _, rank := range s.registers[i : i+8] {
			counts[rank&registerMask]++
		}
	}
	return counts
}

// sigma is Ertl's correction for the share x of empty registers: x + Σ x^(2^k) · 2^(k-1), for k ≥ 1.
func sigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	sum := x
	for weight := 1.0; ; weight *= 2 {
		x *= x
		next := sum + x*weight
		if next == sum {
			return sum
		}
		sum = next
	}
}

// tau is Ertl's correction for the share 1-x of saturated registers: (1 - x - Σ (1 - x^(2^-k))² · 2^-k) / 3,
// for k ≥ 1.
func tau(x float64) float64 {
	if x == 0 {
		return 0
	}
	sum := 1 - x
	for weight := 0.5; ; weight /= 2 {
		x = math.Sqrt(x)
		next := sum - (1-x)*(1-x)*weight
		if next == sum {
			return sum / 3
		}
		sum = next
	}
}
