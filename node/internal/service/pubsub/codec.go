package pubsub

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

// batch holds consecutive messages of one origin.
//
// Its encoding consists of the origin and the first number, followed by the kind, scope, channel
// and payload of each message. Numbers are uvarints, and texts have their length as a prefix. The
// response is one uvarint per message, the number of its receivers.
type batch struct {
	origin, first uint64
	messages      []Message
}

func (b *batch) encode() []byte {
	size := 2 * binary.MaxVarintLen64
	for i := range b.messages {
		m := &b.messages[i]
		size += len(m.Scope) + len(m.Channel) + len(m.Payload) + 3*binary.MaxVarintLen32
	}
	data := fields.AppendNumbers(make([]byte, 0, size), b.origin, b.first)
	for _, m := range b.messages {
		data = fields.AppendNumbers(data, uint64(m.Kind))
		data = fields.Append(data, m.Scope)
		data = fields.Append(data, m.Channel)
		data = fields.Append(data, m.Payload)
	}
	return data
}

// decodeBatch decodes a batch, whose payloads alias data.
func decodeBatch(data []byte) (b batch, err error) {
	r := fields.NewReader(data)
	b.origin = r.Number()
	b.first = readUpTo(r, math.MaxInt64)
	b.messages = make([]Message, 0, min(len(data)/32, 64)) // a guess that saves most reallocations
	for len(r.Rest()) > 0 && len(b.messages) < maxBatchBytes/messageOverhead {
		var m Message
		m.Kind = Kind(readUpTo(r, uint64(Shard)))
		m.Scope = string(r.Bytes())
		m.Channel = string(r.Bytes())
		m.Payload = r.Bytes()
		if max(len(m.Scope), len(m.Channel)) > MaxChannel || len(m.Payload) > math.MaxInt32 {
			r.Fail()
		}
		b.messages = append(b.messages, m)
	}
	if !r.IsComplete() || b.first == 0 || len(b.messages) == 0 {
		return batch{}, fmt.Errorf("%w: invalid batch of published messages", errkind.ErrBadMessage)
	}
	return b, nil
}

// decodeCounts decodes the response to a batch of n messages.
func decodeCounts(data []byte, n int) ([]int, error) {
	r := fields.NewReader(data)
	counts := make([]int, n)
	for i := range counts {
		counts[i] = int(readUpTo(r, math.MaxInt32))
	}
	if !r.IsComplete() {
		return nil, fmt.Errorf("%w: invalid response to published messages", errkind.ErrBadMessage)
	}
	return counts, nil
}

// readUpTo reads a number, and makes the input invalid if the number exceeds limit.
func readUpTo(r *fields.Reader, limit uint64) uint64 {
	n := r.Number()
	if n > limit {
		r.Fail()
	}
	return n
}
