package disk

import (
	"fmt"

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
)

// encodeRecord returns the entry of r. Without its first byte, it is the content of r's file.
func encodeRecord(r replication.Record) []byte {
	b := make([]byte, 0, 1+typicalHeaderBytes+len(r.Key)+len(r.ContentType)+len(r.Value))
	return appendRecord(append(b, recordEntry), r)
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

func decodeDots(b []byte) (versions []version.Version, err error) {
	for ; len(b) > 0 && err == nil; b = b[min(version.Size, len(b)):] {
		var v version.Version
		v, err = version.Decode(b)
		versions = append(versions, v)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: dots: %w", ErrBadContent, err)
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
