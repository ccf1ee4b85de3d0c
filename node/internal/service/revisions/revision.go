package revisions

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// The record of a revision is named -/history/KEY%00VERSION. A long KEY is replaced by its start and a hash, so that
// the revisions of a prefix remain adjacent.
const (
	separator = "%00"
	// foundSuffix ends the name of a found revision, which therefore never overwrites the one that has the author.
	foundSuffix = "~"
)

// revision is a value or a delete in the history of a key.
type revision struct {
	Key         string    `json:"key"`
	Time        time.Time `json:"time"`
	Author      string    `json:"author,omitempty"`
	ContentType string    `json:"type,omitempty"`
	Deleted     bool      `json:"deleted,omitempty"`
	Erased      bool      `json:"erased,omitempty"`
	Replaced    link      `json:"replaced,omitzero"`

	version version.Version
	value   []byte
	isFound bool
}

// link describes what a write has replaced. The zero link means that this is unknown.
type link struct {
	Kind linkKind `json:"kind"`
	// Version is that of the replaced record. With toNothing, it is that of the key's newest revision, if any.
	Version textVersion `json:"version,omitzero"`
}

type linkKind string

const (
	toValue     linkKind = "value"
	toTombstone linkKind = "tombstone"
	toNothing   linkKind = "nothing" // the key had no record
)

// textVersion is a version that JSON encodes as a string.
type textVersion struct{ version.Version }

// MarshalText implements encoding.TextMarshaler.
func (v textVersion) MarshalText() ([]byte, error) { return v.AppendText(nil) }

// UnmarshalText implements encoding.TextUnmarshaler.
func (v *textVersion) UnmarshalText(text []byte) (err error) {
	v.Version, err = version.Parse(string(text))
	return err
}

// linkTo returns the link to current, which is zero if the key has no record. newest is the version of the key's
// newest revision.
func linkTo(current replication.Record, newest version.Version) link {
	switch {
	case current.Version.IsZero():
		return link{toNothing, textVersion{newest}}
	case current.Deleted:
		return link{toTombstone, textVersion{current.Version}}
	}
	return link{toValue, textVersion{current.Version}}
}

// foundRevision returns the revision of a value that its writer has not recorded.
func foundRevision(r replication.Record) revision {
	return revision{
		Key: r.Key, Time: r.Version.Time(), ContentType: r.ContentType,
		version: r.Version, value: r.Value, isFound: true,
	}
}

func (r revision) hasValue() bool { return !r.Deleted && !r.Erased }

func (r revision) hasSameValue(other revision) bool {
	return r.hasValue() && other.hasValue() && r.ContentType == other.ContentType && bytes.Equal(r.value, other.value)
}

// stemOf returns what the names of all revisions of key start with.
func stemOf(key string) string {
	if len(key) <= replication.MaxHistoryStem {
		return replication.HistoryPrefix + key + separator
	}
	sum := sha256.Sum256([]byte(key))
	return fmt.Sprintf("%s%x%s", replication.HistoryRange(key), sum[:16], separator)
}

// keyOfStem is the inverse of stemOf. It returns "" if the stem has a hash.
func keyOfStem(stem string) string {
	key := strings.TrimSuffix(strings.TrimPrefix(stem, replication.HistoryPrefix), separator)
	if len(key) > replication.MaxHistoryStem {
		return ""
	}
	return key
}

// name returns the key of the record that stores r.
func (r revision) name() string {
	if r.isFound {
		return stemOf(r.Key) + r.version.String() + foundSuffix
	}
	return stemOf(r.Key) + r.version.String()
}

// parseName splits the key of a revision's record.
func parseName(name string) (stem string, v version.Version, err error) {
	before, text, _ := strings.CutLast(name, separator)
	v, err = version.Parse(strings.TrimSuffix(text, foundSuffix))
	if err != nil {
		return "", v, err
	}
	return name[:len(before)+len(separator)], v, nil
}

// encode returns the write that stores r: a line of JSON, followed by the value.
func (r revision) encode(level replication.Level) replication.Write {
	header, _ := json.Marshal(r) // cannot fail: versions end in the year 2116
	value := bytes.Join([][]byte{header, r.value}, []byte("\n"))
	return replication.Write{Key: r.name(), Value: value, ContentType: "application/octet-stream", Level: level}
}

// decodeRevision is the inverse of encode. The error wraps replication.ErrDamaged.
func decodeRevision(record replication.Record) (r revision, err error) {
	header, value, _ := bytes.Cut(record.Value, []byte("\n"))
	r.value = value
	r.isFound = strings.HasSuffix(record.Key, foundSuffix)
	_, r.version, err = parseName(record.Key)
	if err != nil || json.Unmarshal(header, &r) != nil || r.name() != record.Key {
		return revision{}, fmt.Errorf("%w: %s does not contain a revision", replication.ErrDamaged, record.Key)
	}
	return r, nil
}
