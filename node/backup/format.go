package backup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// ContentType is the media type of a backup.
const ContentType = "application/vnd.snakes.backup"

const (
	magicPrefix = "snakes-backup " // the start of every backup
	magic       = magicPrefix + "2\n"
	magic1      = magicPrefix + "1\n" // for backups with only alphanumeric keys without a TTL
	magic3      = magicPrefix + "3\n" // for backups with atomic databases
	magic4      = magicPrefix + "4\n" // likewise with an atomic database 0

	headSize     = 1 + 4 // kind and length of a frame
	checksumSize = 4

	// MaxValue is the maximum size of a client's value in bytes. No node accepts a larger value.
	// Internal records can be larger by replication.ConflictOverhead.
	MaxValue = replication.MaxValue
	// MaxContentType is the maximum length of a content type in bytes.
	MaxContentType = replication.MaxContentType
	// maxBody is the maximum size of a frame's body.
	maxBody = MaxValue + replication.ConflictOverhead + 1 + replication.MaxKeyBytes + version.Size +
		1 + 8 + 2 + MaxContentType
	// maxText is the maximum size of the JSON in a header or trailer.
	maxText = 64 << 10

	flagDeleted = 1 << 0
	flagExpires = 1 << 1
)

// kind is the kind of a frame.
type kind byte

const (
	kindHeader     kind = 'h'
	kindSeen       kind = 's'
	kindDatabases  kind = 'a'
	kindRecord     kind = 'r'
	kindUnreadable kind = 'u'
	kindCollected  kind = 'c'
	kindTrailer    kind = 't'
)

var (
	// ErrDamaged means that the input is truncated, corrupt or not a backup at all.
	ErrDamaged = errors.New("backup is incomplete or corrupt")
	// ErrFormat means that the backup has a newer format than this release supports.
	ErrFormat = errors.New("unsupported backup format")
	// ErrIncomplete means that the file is intact, but lacks records of which the cluster had no
	// readable copy.
	ErrIncomplete = errors.New("backup is incomplete")
)

// Header describes the origin of a backup.
type Header struct {
	// Cluster and ClusterID are the name and id of the cluster.
	Cluster   string `json:"cluster"`
	ClusterID string `json:"cluster_id"`
	// Node, NodeID and Release are the name, id and release of the node that wrote the backup.
	Node    string `json:"node"`
	NodeID  string `json:"node_id"`
	Release string `json:"release,omitempty"`
	// Time is the start time of the backup, by that node's clock. The backup contains every write
	// that was acknowledged before this time.
	Time time.Time `json:"time"`
	// Scope selects the keys of a partial backup. It is zero for a backup of all keys.
	Scope Scope `json:"scope,omitzero"`
	// Incomplete is set if the node wrote the backup without consulting the other members. The
	// backup may then lack writes that were acknowledged before Time.
	Incomplete bool `json:"possibly_incomplete,omitempty"`
	// SeparateZero is set if no Redis client needs the keys without a number. Release 1.13.0 and earlier never set
	// it. See [Reader.IsZeroShared].
	SeparateZero bool `json:"separate_zero,omitempty"`
	// Snapshot can be zero in backups of formats 1 and 2.
	Snapshot Snapshot `json:"snapshot,omitzero"`
	// Format is the format of a backup that was read. It is 2, 3 if it has databases, 4 if one of
	// them is database 0, or 0 for a backup of format 1. Writers ignore it.
	Format int `json:"-"`
}

// Snapshot describes the point-in-time view of a node's data from which a backup was read.
type Snapshot struct {
	// Taken reports whether there was such a view.
	Taken bool `json:"taken"`
	// Keys announces [Trailer].Keys. The two can differ by writes that were in flight at the start.
	Keys uint64 `json:"keys"`
}

// Trailer describes the content of a backup.
type Trailer struct {
	// Keys is the number of keys with a value, excluding internal keys. Deletions is the number of
	// tombstones.
	Keys      uint64 `json:"keys"`
	Deletions uint64 `json:"deletions"`
	// Unreadable is the number of records that the backup lacks, because no node could read them.
	Unreadable uint64 `json:"unreadable,omitempty"`
	// Bytes is the total size of the values.
	Bytes uint64 `json:"bytes"`
	// Digest is the result of GET /-/digest in a cluster that has exactly these keys and versions,
	// and no database.
	Digest string `json:"digest"`
	// SHA256 is the hash of everything before the trailer, in hexadecimal.
	SHA256 string `json:"sha256"`
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// frameChecksum returns the checksum of a frame, chained to the checksum of the previous frame.
func frameChecksum(previous uint32, head, body []byte) uint32 {
	var seed [checksumSize]byte
	binary.BigEndian.PutUint32(seed[:], previous)
	sum := crc32.Update(crc32.Checksum(seed[:], castagnoli), castagnoli, head)
	return crc32.Update(sum, castagnoli, body)
}

// tally checks and counts the records of a file.
type tally struct {
	last   string // the key of the previous record
	total  Trailer
	digest uint64
}

// add validates r as the next record, and counts it.
func (t *tally) add(r replication.Record) error {
	if err := r.ValidForAll(); err != nil {
		return err
	}
	if r.Key <= t.last {
		return fmt.Errorf("key %s does not sort after %s", r.Key, t.last)
	}
	t.last = r.Key
	if r.Deleted {
		t.total.Deletions++
		return nil
	}
	if !replication.IsInternalKey(r.Key) {
		t.total.Keys++
	}
	t.total.Bytes += uint64(len(r.Value))
	t.digest ^= replication.DigestOf(r.Key, r.Version)
	return nil
}

// addUnreadable validates and counts the key of an unreadable record.
func (t *tally) addUnreadable(key string) error {
	t.total.Unreadable++
	return replication.ValidKey(key)
}

// newTrailer returns the trailer of a file with this SHA-256.
func (t *tally) newTrailer(hash []byte) Trailer {
	trailer := t.total
	trailer.Digest = fmt.Sprintf("%016x", t.digest)
	trailer.SHA256 = fmt.Sprintf("%x", hash)
	return trailer
}

// appendRecord appends r to b, without its value.
func appendRecord(b []byte, r replication.Record) []byte {
	b = append(b, byte(len(r.Key)))
	b = append(b, r.Key...)
	b, _ = r.Version.AppendBinary(b) // the error is always nil
	var flags byte
	if r.Deleted {
		flags = flagDeleted
	}
	if r.Ends != 0 {
		flags |= flagExpires
	}
	b = append(b, flags)
	if r.Ends != 0 {
		b = binary.BigEndian.AppendUint64(b, uint64(r.Ends))
	}
	b = binary.BigEndian.AppendUint16(b, uint16(len(r.ContentType)))
	return append(b, r.ContentType...)
}

// parseRecord parses a record. The value shares the memory of b. tally validates the record.
func parseRecord(b []byte) (replication.Record, error) {
	short := errors.New("truncated record")
	if len(b) == 0 || len(b) < 1+int(b[0])+version.Size+1+2 {
		return replication.Record{}, short
	}
	var r replication.Record
	keyEnd := 1 + int(b[0])
	r.Key = string(b[1:keyEnd])
	b = b[keyEnd:]
	v, err := version.Decode(b)
	if err != nil {
		return replication.Record{}, fmt.Errorf("key %.80q: %w", r.Key, err)
	}
	r.Version = v
	b = b[version.Size:]
	flags := b[0]
	b = b[1:]
	if flags&^(flagDeleted|flagExpires) != 0 {
		return replication.Record{}, fmt.Errorf("key %.80q: unknown flags %#x", r.Key, flags)
	}
	r.Deleted = flags&flagDeleted != 0
	if flags&flagExpires != 0 {
		if len(b) < 8+2 {
			return replication.Record{}, short
		}
		r.Ends = int64(binary.BigEndian.Uint64(b))
		b = b[8:]
		if r.Ends == 0 {
			return replication.Record{}, fmt.Errorf("key %.80q: expiry flag without an expiry time", r.Key)
		}
	}
	size := int(binary.BigEndian.Uint16(b))
	b = b[2:]
	if size > len(b) {
		return replication.Record{}, short
	}
	r.ContentType = string(b[:size])
	b = b[size:]
	if !r.Deleted || len(b) > 0 { // tally rejects a deletion with a value
		r.Value = b
	}
	return r, nil
}
