package pubsub

import (
	"encoding/binary"
	"fmt"
	"math"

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
	data := binary.AppendUvarint(make([]byte, 0, size), b.origin)
	data = binary.AppendUvarint(data, b.first)
	for _, m := range b.messages {
		data = binary.AppendUvarint(data, uint64(m.Kind))
		data = appendText(data, m.Scope)
		data = appendText(data, m.Channel)
		data = appendText(data, m.Payload)
	}
	return data
}

func appendText[T string | []byte](data []byte, text T) []byte {
	return append(binary.AppendUvarint(data, uint64(len(text))), text...)
}

// decodeBatch decodes a batch, whose payloads alias data.
func decodeBatch(data []byte) (b batch, err error) {
	d := decoder{data: data}
	b.origin = d.number(math.MaxUint64)
	b.first = d.number(math.MaxInt64)
	b.messages = make([]Message, 0, min(len(data)/32, 64)) // a guess that saves most reallocations
	for len(d.data) > 0 && len(b.messages) < maxBatchBytes/messageOverhead {
		var m Message
		m.Kind = Kind(d.number(uint64(Shard)))
		m.Scope = string(d.text(MaxChannel))
		m.Channel = string(d.text(MaxChannel))
		m.Payload = d.text(math.MaxInt32)
		b.messages = append(b.messages, m)
	}
	if d.isInvalid || len(d.data) > 0 || b.first == 0 || len(b.messages) == 0 {
		return batch{}, fmt.Errorf("%w: invalid batch of published messages", errkind.ErrBadMessage)
	}
	return b, nil
}

// decodeCounts decodes the response to a batch of n messages.
func decodeCounts(data []byte, n int) ([]int, error) {
	d := decoder{data: data}
	counts := make([]int, n)
	for i := range counts {
		counts[i] = int(d.number(math.MaxInt32))
	}
	if d.isInvalid || len(d.data) > 0 {
		return nil, fmt.Errorf("%w: invalid response to published messages", errkind.ErrBadMessage)
	}
	return counts, nil
}

// decoder consumes data. After invalid input, its methods return zero values.
type decoder struct {
	data      []byte
	isInvalid bool
}

func (d *decoder) number(limit uint64) uint64 {
	n, size := binary.Uvarint(d.data)
	if size <= 0 || n > limit {
		*d = decoder{isInvalid: true}
		return 0
	}
	d.data = d.data[size:]
	return n
}

func (d *decoder) text(limit uint64) []byte {
	n := d.number(limit)
	if n > uint64(len(d.data)) {
		*d = decoder{isInvalid: true}
		return nil
	}
	text := d.data[:n:n]
	d.data = d.data[n:]
	return text
}
