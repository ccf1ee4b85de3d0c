package kv

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/protocol7/snakes/replication/version"
)

// A conflicting value is stored in a record with the internal key -/lost/KEY/-/VERSION, or
// -/lost/-/SHA256/-/VERSION if that key would be too long.
const (
	// LoserPrefix is the prefix of the keys of all such records.
	LoserPrefix      = OwnPrefix + "lost/"
	versionSeparator = "/" + OwnPrefix
)

// LoserType is the content type of a record that stores a conflicting value.
const LoserType = "application/octet-stream"

// DeletedType is the content type of a delete that lost a conflict and is kept as an empty value.
// Clients cannot send it, because it is not a valid media type. Older releases show such a delete
// as an empty value and reject an attempt to write it back.
const DeletedType = "deleted"

// LoserRoom is the maximum number of bytes that the record of a conflicting value adds to the
// value. It covers a key, a content type and a node name, with up to six bytes per character in
// JSON.
const LoserRoom = 8 << 10

// Loser is a conflicting value, which Riak calls a sibling. It was overwritten by a node that had
// not seen it. It can also be a delete that lost to a newer value.
type Loser struct {
	// Record is the original record under its original key. A delete is a tombstone with
	// DeletedType.
	Record
	// Node is the name of the node that coordinated the write, or empty if it is unknown.
	Node string
	// Since is when the conflict was detected.
	Since time.Time
}

// conflictHeader is the line of JSON that precedes a conflicting value in its record.
type conflictHeader struct {
	Key         string `json:"key"`
	ContentType string `json:"type"`
	Node        string `json:"node,omitempty"`
	Ends        int64  `json:"ends,omitempty"`
}

// LoserPrefixOf returns the common prefix of the internal keys that store the conflicting values of
// key. The internal keys for a longer key can have the same prefix, so callers must check matches
// with ParseLoserName.
func LoserPrefixOf(key string) string {
	const longest = 60 // length of a version's text form
	if name := LoserPrefix + key + versionSeparator; len(name)+longest <= MaxKeyBytes {
		return name
	}
	sum := sha256.Sum256([]byte(key))
	return LoserPrefix + OwnPrefix + hex.EncodeToString(sum[:]) + versionSeparator
}

// LoserName returns the internal key that stores the conflicting value of key with version v.
func LoserName(key string, v version.Version) string { return LoserPrefixOf(key) + v.String() }

// ParseLoserName is the inverse of LoserName. The returned key is empty if name contains its hash
// instead.
func ParseLoserName(name string) (key string, v version.Version, err error) {
	text, ok := strings.CutPrefix(name, LoserPrefix)
	at := strings.LastIndex(text, versionSeparator)
	if !ok || at < 0 {
		return "", version.Version{}, fmt.Errorf("%w: %q does not identify a conflicting value", ErrBadKey, name)
	}
	v, err = version.Parse(text[at+len(versionSeparator):])
	if OwnKey(text) {
		return "", v, err
	}
	return text[:at], v, err
}

// AsRecord returns the record that stores l. The caller assigns its version and expiry time.
func (l Loser) AsRecord() Record {
	if l.Deleted {
		l.ContentType = DeletedType
	}
	// The error is always nil, because the fields are strings and a number.
	head, _ := json.Marshal(conflictHeader{Key: l.Key, ContentType: l.ContentType, Node: l.Node, Ends: l.Ends})
	value := make([]byte, 0, len(head)+1+len(l.Value))
	value = append(value, head...)
	value = append(value, '\n')
	value = append(value, l.Value...)
	return Record{Key: LoserName(l.Key, l.Version), ContentType: LoserType, Value: value}
}

// DecodeLoser returns the conflicting value that r stores.
func DecodeLoser(r Record) (Loser, error) {
	_, v, err := ParseLoserName(r.Key)
	if err != nil {
		return Loser{}, err
	}
	line, value, found := bytes.Cut(r.Value, []byte("\n"))
	var head conflictHeader
	if err = json.Unmarshal(line, &head); err != nil || !found || LoserName(head.Key, v) != r.Key {
		return Loser{}, fmt.Errorf("%w: %s does not contain a conflicting value", ErrDamaged, r.Key)
	}
	kept := Record{
		Key:         head.Key,
		Version:     v,
		Deleted:     head.ContentType == DeletedType,
		ContentType: head.ContentType,
		Value:       value,
		Ends:        head.Ends,
	}
	return Loser{Record: kept, Node: head.Node, Since: r.Version.Time()}, nil
}
