package disk

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/protocol7/snakes/disk/journal"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// Kinds of entries of the journal. The first byte of an entry is its kind:
const (
	// recordEntry is followed by the content of a record file. The dot of the record is seen.
	recordEntry = 'r'
	// dotsEntry is followed by versions. Their dots are seen, although newer records were there.
	dotsEntry = 'd'
	// historyEntry is followed by an encoded history, which is merged into the current one. It
	// holds a peer's seen set, a new origin or, at the start of a checkpoint, the whole history.
	historyEntry = 'h'
	// dropEntry is followed by a version and a key. Records of the key up to that version are gone.
	dropEntry = 'x'
	// renewalEntry is a record without its value and content type, which are those of an earlier
	// recordEntry. It is followed by that entry's segment (8) and offset (8), and by the record's
	// size (8), expiry time (8), version and key. The dot of the record is seen. It requires
	// renewalFormat.
	renewalEntry = 'n'
)

// encodeRecord returns the entry of r. Without its first byte, it is the content of r's file.
func encodeRecord(r replication.Record) []byte { return appendRecord([]byte{recordEntry}, r) }

// appendRenewal appends the entry of r, which has the same value as the entry at base.
func appendRenewal(b []byte, r *replication.Record, base journal.Position) []byte {
	b = append(b, renewalEntry)
	for _, n := range [...]uint64{base.Segment, uint64(base.Offset), uint64(len(r.Value)), uint64(r.Ends)} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	b, _ = r.Version.AppendBinary(b) // never returns an error
	return append(b, r.Key...)
}

// decodeRenewal returns the change that a renewal makes, with the position of its base.
func decodeRenewal(b []byte) (c change, err error) {
	const numbers = 4 * 8
	if len(b) < numbers+version.Size {
		return change{}, fmt.Errorf("%w: truncated renewal", ErrBadContent)
	}
	c.at.Segment = binary.BigEndian.Uint64(b)
	c.at.Offset = int64(binary.BigEndian.Uint64(b[8:]))
	c.meta.Size = int64(binary.BigEndian.Uint64(b[16:]))
	c.meta.Ends = int64(binary.BigEndian.Uint64(b[24:]))
	c.meta.Version, err = version.Decode(b[numbers:])
	c.key = string(b[numbers+version.Size:])
	if err := cmp.Or(err, replication.ValidKey(c.key), c.meta.Valid()); err != nil {
		return change{}, fmt.Errorf("%w: renewal: %w", ErrBadContent, err)
	}
	return c, nil
}

func encodeDots(versions []version.Version) []byte {
	b := append(make([]byte, 0, 1+len(versions)*version.Size), dotsEntry)
	for _, v := range versions {
		b, _ = v.AppendBinary(b) // never returns an error
	}
	return b
}

func encodeHistoryEntry(h *history) []byte { return append([]byte{historyEntry}, h.encode()...) }

func encodeDrop(key string, v version.Version) []byte {
	b, _ := v.AppendBinary([]byte{dropEntry}) // never returns an error
	return append(b, key...)
}

func decodeDots(b []byte) (versions []version.Version, _ error) {
	for encoded := range slices.Chunk(b, version.Size) {
		v, err := version.Decode(encoded)
		if err != nil {
			return nil, fmt.Errorf("%w: dots: %w", ErrBadContent, err)
		}
		versions = append(versions, v)
	}
	return versions, nil
}

func decodeDrop(b []byte) (key string, v version.Version, err error) {
	if v, err = version.Decode(b); err == nil {
		key = string(b[version.Size:])
		err = replication.ValidKey(key)
	}
	if err != nil {
		return "", version.Version{}, fmt.Errorf("%w: dropped record: %w", ErrBadContent, err)
	}
	return key, v, nil
}
