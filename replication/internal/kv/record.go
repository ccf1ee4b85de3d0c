package kv

import (
	"errors"
	"fmt"
	"strings"

	"github.com/protocol7/snakes/replication/version"
)

// Record is what a node stores under a key: a value, or a tombstone, which says that the value was
// deleted. The bytes of Value are shared and must not be changed.
type Record struct {
	Key     string
	Version version.Version
	// Deleted makes the record a tombstone: ContentType and Value are empty.
	Deleted     bool
	ContentType string
	Value       []byte
	// Ends is when the value expires, in milliseconds since 1970; 0 means never. Tombstones have 0.
	Ends int64
}

// Meta is the metadata of a record.
type Meta struct {
	Version version.Version
	Deleted bool
	// Size is the length of the value in bytes, 0 for a tombstone.
	Size int64
	// Ends is Record.Ends.
	Ends int64
}

// Meta returns the metadata of r.
func (r Record) Meta() Meta {
	return Meta{Version: r.Version, Deleted: r.Deleted, Size: int64(len(r.Value)), Ends: r.Ends}
}

// Valid returns nil if a record can have m, else an error that says why not.
func (m Meta) Valid() error {
	switch {
	case m.Version.Origin == 0 || m.Version.Counter == 0 || m.Version.Wall < 0:
		return fmt.Errorf("version %v does not identify a write", m.Version)
	case m.Size < 0 || m.Ends < 0 || m.Deleted && (m.Size > 0 || m.Ends > 0):
		return fmt.Errorf("inconsistent record: %d bytes, expiry time %d, deleted %t", m.Size, m.Ends, m.Deleted)
	}
	return nil
}

// Valid returns nil if r makes sense, else an error that says why not. How long a value and its type
// may be is not checked; see ValidForAll.
func (r Record) Valid() error {
	err := ValidKey(r.Key)
	if err != nil {
		return err
	}
	if err = r.Meta().Valid(); err == nil && r.Deleted && r.ContentType != "" {
		err = errors.New("tombstone with a content type")
	}
	if err != nil {
		return fmt.Errorf("key %s: %w", r.Key, err)
	}
	return nil
}

const (
	// MaxValue is the size in bytes of the largest value of a client, since no node accepts a larger
	// one. Values of the store itself may have LoserRoom more.
	MaxValue = 64 << 20
	// MaxContentType is the length in bytes of the longest content type.
	MaxContentType = 255
)

// ValidForAll returns nil if every node takes r from another one and from a backup, else an error
// that says why not.
func (r Record) ValidForAll() error {
	if err := r.Valid(); err != nil {
		return err
	}
	if err := r.Version.Timestamp.Valid(); err != nil {
		return fmt.Errorf("key %s: %w", r.Key, err)
	}
	isOdd := func(c rune) bool { return c < ' ' || c > '~' } // HTTP headers cannot have it
	switch {
	case len(r.Value) > MaxValue && !(OwnKey(r.Key) && len(r.Value) <= MaxValue+LoserRoom):
		return fmt.Errorf("key %s: invalid value of %d bytes", r.Key, len(r.Value))
	case len(r.ContentType) > MaxContentType || strings.ContainsFunc(r.ContentType, isOdd):
		return fmt.Errorf("key %s: invalid content type %.80q", r.Key, r.ContentType)
	}
	return nil
}

// Format is the highest format of records. Preview 1 (commit e7419cd) knows only format 1: a value
// that does not expire, or a tombstone, under a key of letters and digits. It refuses data and
// backups of format 2.
const Format = 2

// Format returns the lowest format that can express r. It is for programs; nodes need no format 1.
func (r Record) Format() int {
	if r.Ends != 0 || !PlainKey(r.Key) {
		return Format
	}
	return 1
}

var (
	// ErrBadKey is wrapped by the errors of ValidKey, and of all functions that take a key.
	ErrBadKey = errors.New("bad key")
	// ErrNotFound is returned by reads of a key that was never written or is deleted.
	ErrNotFound = errors.New("not found")
	// ErrDamaged is returned by a Store for a record that is there but cannot be read whole. Such a
	// record is unknown, never absent.
	ErrDamaged = errors.New("record damaged")
	// ErrUnread is an ErrDamaged that may be temporary: the disk returned an error, and the record may
	// be whole.
	ErrUnread = fmt.Errorf("%w: it is temporarily unreadable", ErrDamaged)
	// ErrReadOnly is returned by writes to a Store after its disk failed.
	ErrReadOnly = errors.New("store is read-only until restart")
	// ErrDiskFull is returned by writes for which the disk has no room. They changed nothing.
	ErrDiskFull = errors.New("disk full")
	// ErrDiskHangs is returned by Store.Writable while the disk does not answer. Writes wait
	// for the disk.
	ErrDiskHangs = errors.New("disk is unresponsive")
)
