package rdb

import (
	"encoding/binary"
	"fmt"
)

const (
	// idBytes is the size of an entry's ID in binary form.
	idBytes = 16

	// The flags of an entry.
	isDeleted     = 1
	hasSameFields = 2
)

func formatID(milliseconds, sequence uint64) string {
	return fmt.Sprintf("%d-%d", milliseconds, sequence)
}

func (r *Reader) readStream(encoding uint64) {
	for range r.counted() {
		r.readStreamNode()
	}
	r.readLength() // the number of entries
	r.LastID = formatID(r.readLength(), r.readLength())
	if encoding >= stream2 {
		r.skipLengths(5) // the first ID, the highest deleted ID and the number of additions
	}
	for range r.counted() {
		r.Omitted.ConsumerGroups++
		r.skipConsumerGroup(encoding)
	}
	if encoding >= stream4 {
		r.skipProducers()
	}
}

// readStreamNode reads a listpack of entries. Their IDs are relative to that of the node, and they
// can share the node's field names.
func (r *Reader) readStreamNode() {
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
		entry := []string{formatID(milliseconds, sequence)}
		if flags&hasSameFields != 0 {
			for _, field := range fields {
				entry = append(entry, field, p.next())
			}
		} else {
			entry = p.appendItems(entry, 2*p.nextInteger())
		}
		p.next() // the number of items in the entry
		if flags&isDeleted == 0 {
			r.emit(entry...)
		}
	}
}

func (p *packed) appendItems(items []string, count uint64) []string {
	for ; count > 0 && p.file.err == nil; count-- {
		items = append(items, p.next())
	}
	return items
}

func (r *Reader) skipConsumerGroup(encoding uint64) {
	r.readString()   // the name
	r.skipLengths(2) // the last delivered ID
	if encoding >= stream2 {
		r.readLength() // the number of delivered entries
	}
	for range r.counted() { // pending entries, with the time and number of their deliveries
		r.readBytes(idBytes + 8)
		r.readLength()
	}
	for range r.counted() { // consumers, with the times of their activity and their pending entries
		r.readString()
		r.readFixed(8)
		if encoding >= stream3 {
			r.readFixed(8)
		}
		r.skipIDs()
	}
	if encoding >= stream5 {
		r.skipIDs() // released by XNACK
	}
}

func (r *Reader) skipIDs() {
	for range r.counted() {
		r.readBytes(idBytes)
	}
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
