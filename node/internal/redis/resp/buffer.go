package resp

import "sync"

// Input buffers have one of three sizes. The largest limits how much of a pipeline is executed as one
// batch.
const (
	minBuffer    = 1 << 10
	bufferStep   = 4
	mediumBuffer = minBuffer * bufferStep
	maxBuffer    = mediumBuffer * bufferStep // equal to SmallWord, above which arguments must not point into a buffer
	// batchBuffer replaces maxBuffer while Reader.LargeBatches is set. It is not pooled.
	batchBuffer = maxBuffer * bufferStep
)

// Pools of the buffers that no connection uses. They hold pointers to arrays, because a slice would need
// an allocation to enter a pool.
var (
	smallBuffers  = sync.Pool{New: func() any { return new([minBuffer]byte) }}
	mediumBuffers = sync.Pool{New: func() any { return new([mediumBuffer]byte) }}
	largeBuffers  = sync.Pool{New: func() any { return new([maxBuffer]byte) }}
)

// newBuffer returns an empty buffer with the given capacity.
func newBuffer(size int) []byte {
	switch size {
	case minBuffer:
		return smallBuffers.Get().(*[minBuffer]byte)[:0]
	case mediumBuffer:
		return mediumBuffers.Get().(*[mediumBuffer]byte)[:0]
	case maxBuffer:
		return largeBuffers.Get().(*[maxBuffer]byte)[:0]
	}
	return make([]byte, 0, size)
}

// releaseBuffer lets another connection use b, which may be nil.
func releaseBuffer(b []byte) {
	switch b = b[:cap(b)]; len(b) {
	case minBuffer:
		smallBuffers.Put((*[minBuffer]byte)(b))
	case mediumBuffer:
		mediumBuffers.Put((*[mediumBuffer]byte)(b))
	case maxBuffer:
		largeBuffers.Put((*[maxBuffer]byte)(b))
	}
}

// bufferSizing adapts the buffer of a connection to its pipelines, so that each one is read at once and
// becomes one batch. The zero value asks for minBuffer.
type bufferSizing struct {
	wanted  int
	wasFull bool // the last read filled the buffer, so the next one gets the rest of a pipeline
}

func (s *bufferSizing) size() int { return max(s.wanted, minBuffer) }

// observe records that a read has filled a buffer up to length.
func (s *bufferSizing) observe(length, capacity int, wantsLargeBatches bool) {
	largest := maxBuffer
	if wantsLargeBatches {
		largest = batchBuffer
	}
	switch {
	case length == capacity:
		s.wanted = min(s.size()*bufferStep, largest)
	case length < s.size()/(2*bufferStep) && !s.wasFull:
		s.wanted = s.size() / bufferStep
	}
	s.wasFull = length == capacity
}
