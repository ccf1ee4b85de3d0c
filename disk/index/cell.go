package index

import (
	"encoding/binary"
	"math"

	"github.com/protocol7/snakes/disk/journal"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// Entry is the metadata of one key.
type Entry struct {
	Key string
	// Meta describes the newest record. It is zero if nothing can be read of the key's file; see
	// [Index.SetUnreadable].
	Meta replication.Meta
	// Damaged is set if the record is known to be incomplete or altered on the disk.
	Damaged bool
	// At is the position of the journal entry that has the record's value; its segment may have been
	// removed since. The zero value means that the journal does not have the record.
	At journal.Position
}

func (e *Entry) isLive() bool { return !e.Damaged && !e.Meta.Deleted }

func (e *Entry) digest() uint64 { return replication.DigestOf(e.Key, e.Meta.Version) }

// cell is the entry of a key, except for the key itself and for the time when the record expires,
// which are stored elsewhere.
type cell struct {
	version version.Version
	size    int64
	at      shortPosition
	kind    kind
	damaged bool
}

// kind is the kind of a record.
type kind uint8

const (
	kindValue     kind = iota
	kindExpiring       // a value that expires; the time is in Index.expiries
	kindTombstone      // a deletion
)

func kindOfMeta(m replication.Meta) kind {
	switch {
	case m.Deleted:
		return kindTombstone
	case m.Ends != 0:
		return kindExpiring
	}
	return kindValue
}

func newCell(e Entry) cell {
	return cell{e.Meta.Version, e.Meta.Size, shorten(e.At), kindOfMeta(e.Meta), e.Damaged}
}

// isFree reports whether the cell was removed while the keys were unsorted. No record has such a
// dot.
func (c *cell) isFree() bool { return c.version.Origin == 0 }

// toEntry returns the entry in c. key is its key, and expires is when its record expires, or 0.
func (c *cell) toEntry(key string, expires int64) Entry {
	return Entry{
		Key:     key,
		Meta:    replication.Meta{Version: c.version, Deleted: c.kind == kindTombstone, Size: c.size, Ends: expires},
		Damaged: c.damaged,
		At:      c.at.position(),
	}
}

// shortPosition is a journal.Position in half the space.
type shortPosition struct{ segment, offset uint32 }

func shorten(p journal.Position) shortPosition {
	if p.Segment > math.MaxUint32 || p.Offset > math.MaxUint32 {
		return shortPosition{} // the position only serves to repair a damaged file
	}
	return shortPosition{uint32(p.Segment), uint32(p.Offset)}
}

func (p shortPosition) position() journal.Position {
	return journal.Position{Segment: uint64(p.segment), Offset: int64(p.offset)}
}

// Layout of a cell: wall time (8), origin (8), counter (8), size (8), segment (4), offset (4),
// logical time (4), kind (1), damage (1), length of the key (1), key. A cell fits a cache line of
// 64 bytes if its key has up to 17 bytes.
const cellHeadSize = 47

// encodeTo writes c to the first cellHeadSize bytes of its cell.
func (c *cell) encodeTo(b []byte) {
	_ = b[cellHeadSize-1]
	binary.LittleEndian.PutUint64(b, uint64(c.version.Wall))
	binary.LittleEndian.PutUint64(b[8:], c.version.Origin)
	binary.LittleEndian.PutUint64(b[16:], c.version.Counter)
	binary.LittleEndian.PutUint64(b[24:], uint64(c.size))
	binary.LittleEndian.PutUint32(b[32:], c.at.segment)
	binary.LittleEndian.PutUint32(b[36:], c.at.offset)
	binary.LittleEndian.PutUint32(b[40:], c.version.Logical)
	b[44] = byte(c.kind)
	b[45] = 0
	if c.damaged {
		b[45] = 1
	}
}

func decodeCell(b []byte) cell {
	_ = b[cellHeadSize-1]
	return cell{
		version: version.Version{
			Wall:    int64(binary.LittleEndian.Uint64(b)),
			Logical: binary.LittleEndian.Uint32(b[40:]),
			Origin:  binary.LittleEndian.Uint64(b[8:]),
			Counter: binary.LittleEndian.Uint64(b[16:]),
		},
		size:    int64(binary.LittleEndian.Uint64(b[24:])),
		at:      shortPosition{binary.LittleEndian.Uint32(b[32:]), binary.LittleEndian.Uint32(b[36:])},
		kind:    kind(b[44]),
		damaged: b[45] != 0,
	}
}
