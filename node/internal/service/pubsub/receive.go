package pubsub

import (
	"encoding/binary"
	"maps"
	"time"
)

const (
	// reportTime is how long after its last batch a node reports the position of another origin. It
	// must exceed restartAge.
	reportTime = 30 * time.Second
	// originIdleTime is the longest pause between two messages of an origin. It must be less than
	// reportTime, so that the members report every origin that can continue, even that of a replica.
	originIdleTime = 20 * time.Second
	// streamLifetime is how long a node remembers an origin that nobody mentions.
	streamLifetime = time.Hour
)

// stream is this node's progress in the messages of another origin.
type stream struct {
	position   uint64
	receivedAt time.Time // when the last batch arrived
	usedAt     time.Time // when a batch or a survey last mentioned the origin
}

// streamOf returns the stream of an origin, and creates it if necessary. The caller holds h.mu.
func (h *Hub) streamOf(origin uint64) *stream {
	s := h.streams[origin]
	if s == nil {
		maps.DeleteFunc(h.streams, func(_ uint64, old *stream) bool { return time.Since(old.usedAt) > streamLifetime })
		s = new(stream)
		h.streams[origin] = s
	}
	s.usedAt = time.Now()
	return s
}

// HandleBatch delivers the messages of another node, and returns the response.
func (h *Hub) HandleBatch(request []byte) ([]byte, error) {
	b, err := decodeBatch(request)
	if err != nil {
		return nil, err
	}
	response := make([]byte, 0, len(b.messages))
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.streamOf(b.origin)
	s.receivedAt = s.usedAt
	if b.first > s.position+1 && len(h.subscribers) > 0 {
		h.endLease(Missed)
	}
	for i, m := range b.messages {
		var receivers int
		if number := b.first + uint64(i); number > s.position {
			s.position = number
			receivers = h.deliver(m, true)
		} else {
			receivers = h.countReceivers(m) // the response to the first copy was lost
		}
		response = binary.AppendUvarint(response, uint64(receivers))
	}
	return response, nil
}

// positions returns the response to a survey.
func (h *Hub) positions() map[uint64]uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	positions := make(map[uint64]uint64)
	if time.Since(h.publishedAt) < reportTime {
		positions[h.origin] = h.number
	}
	for origin, s := range h.streams {
		if time.Since(s.receivedAt) < reportTime {
			positions[origin] = s.position
		}
	}
	return positions
}
