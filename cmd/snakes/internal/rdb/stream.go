package rdb

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strconv"
)

const (
	// idBytes is the size of an entry's ID in binary form.
	idBytes = 16

	// The flags of an entry.
	isDeleted     = 1
	hasSameFields = 2
)

// streamID has the time and the sequence number of an entry.
type streamID [2]uint64

// String returns the ID as Redis prints it.
func (id streamID) String() string { return fmt.Sprintf("%d-%d", id[0], id[1]) }

func (id streamID) isAbove(other streamID) bool { return slices.Compare(id[:], other[:]) > 0 }

// streamEnd describes the entries of a stream that have been read.
type streamEnd struct {
	last   streamID
	length uint64
}

func (r *Reader) readStream(encoding uint64) {
	var end streamEnd
	for range r.counted() {
		r.readStreamNode(&end)
	}
	r.readLength() // the number of entries
	lastID := streamID{r.readLength(), r.readLength()}
	if end.last.isAbove(lastID) {
		r.failCorrupt("an entry is above the last ID of its stream")
	}
	r.LastID = lastID.String()
	r.MaxDeletedID = ""
	r.EntriesAdded = ""
	if encoding >= stream2 {
		r.skipLengths(2) // the first ID
		maxDeleted := streamID{r.readLength(), r.readLength()}
		added := r.readLength()
		if maxDeleted.isAbove(lastID) || added < end.length || added > math.MaxInt64 {
			r.failCorrupt("the counters of a stream contradict its entries")
		}
		r.MaxDeletedID = maxDeleted.String()
		r.EntriesAdded = strconv.FormatUint(added, 10)
	}
	for range r.counted() {
		r.readConsumerGroup(encoding)
	}
	if encoding >= stream4 {
		r.skipProducers()
	}
}

// readStreamNode reads a listpack of entries. Their IDs are relative to that of the node, and they
// can share the node's field names.
func (r *Reader) readStreamNode(end *streamEnd) {
	base := []byte(r.readString())
	if len(base) != idBytes {
		r.failCorrupt("invalid stream ID")
		return
	}
	p := r.readListpack()
	p.next() // the number of live entries
	p.next() // the number of deleted entries
	fields := p.appendItems(nil, p.nextInteger())
	p.next() // a terminator
	for p.hasMore() {
		flags := p.nextInteger()
		milliseconds := binary.BigEndian.Uint64(base) + p.nextInteger()
		sequence := binary.BigEndian.Uint64(base[8:]) + p.nextInteger()
		id := streamID{milliseconds, sequence}
		entry := []string{id.String()}
		if flags&hasSameFields != 0 {
			for _, field := range fields {
				entry = append(entry, field, p.next())
			}
		} else {
			entry = p.appendItems(entry, 2*p.nextInteger())
		}
		p.next() // the number of items in the entry
		if flags&isDeleted != 0 {
			continue
		}
		if !id.isAbove(end.last) || len(entry) == 1 {
			r.failCorrupt("a stream entry is out of order or has no fields")
		}
		*end = streamEnd{id, end.length + 1}
		r.emit(entry...)
	}
}

func (p *packed) appendItems(items []string, count uint64) []string {
	for ; count > 0 && p.file.err == nil; count-- {
		items = append(items, p.next())
	}
	return items
}

// readConsumerGroup emits the members of one group, in the form of the JSON of a stream:
//
//	"group", group, last delivered ID, entries read or -1
//	"consumer", group, consumer, seen time, active time
//	"pending", group, consumer, ID, delivery time, deliveries
func (r *Reader) readConsumerGroup(encoding uint64) {
	group := r.readString()
	lastID := streamID{r.readLength(), r.readLength()}.String()
	read := "-1"
	if encoding >= stream2 {
		read = formatSigned(r.readLength(), 64)
	}
	if read[0] == '-' && read != "-1" {
		r.failCorrupt("a consumer group has read a negative number of entries")
	}
	r.emit("group", group, lastID, read)
	type delivery struct{ time, count uint64 }
	pending := make(map[streamID]delivery)
	for range r.counted() {
		id := r.readID()
		pending[id] = delivery{r.readFixed(8), r.readLength()}
	}
	for range r.counted() {
		consumer := r.readString()
		seen := formatSigned(r.readFixed(8), 64)
		active := seen
		if encoding >= stream3 {
			active = formatSigned(r.readFixed(8), 64)
		}
		r.emit("consumer", group, consumer, seen, active)
		for range r.counted() {
			id := r.readID()
			d, found := pending[id]
			if !found {
				r.failCorrupt("a consumer has an entry that is not pending in its group")
			}
			delete(pending, id)
			r.emit("pending", group, consumer, id.String(), formatSigned(d.time, 64), formatSigned(d.count, 64))
		}
	}
	r.Omitted.ReleasedEntries += len(pending)
	if encoding >= stream5 {
		for range r.counted() { // those entries again
			r.readID()
		}
	}
}

// readID reads the time and the sequence number of an entry, which are big-endian.
func (r *Reader) readID() streamID {
	return streamID{bits.ReverseBytes64(r.readFixed(8)), bits.ReverseBytes64(r.readFixed(8))}
}

// skipProducers skips the short-lived state with which Redis detects a repeated XADD.
func (r *Reader) skipProducers() {
	r.skipLengths(2) // settings
	for range r.counted() {
		r.readString()
		for range r.counted() {
			r.readString()
			r.skipLengths(2)
		}
	}
	r.skipLengths(2) // statistics
}
