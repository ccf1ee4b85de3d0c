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

// A conflicting value is kept in a record under the key -/lost/KEY/-/VERSION, or
// -/lost/-/SHA256/-/VERSION if that would be too long. No key of a client begins with "-/".
const (
	LoserPrefix  = OwnPrefix + "lost/"
	loserVersion = "/" + OwnPrefix
)

// LoserType is the content type of the record of a conflicting value.
const LoserType = "application/octet-stream"

// DeletedType is the content type of a delete that lost a conflict, which is kept as an empty
// value. No client can send it, since it is no media type. An earlier release shows such a delete
// as an empty value, and refuses to write that.
const DeletedType = "deleted"

// LoserRoom is how many bytes the record of a conflicting value has at most beyond the value: a
// key, a content type and the name of a node, of which each character may take six.
const LoserRoom = 8 << 10

// Loser is a conflicting value, a sibling in Riak: it was overwritten although the node that wrote
// the newer record had not seen it. It may also be a delete that lost to a newer value.
type Loser struct {
	// Record is the value as it was, under its key. A delete is a tombstone with DeletedType.
	Record
	// Node is the name of the node that coordinated the write, empty if that is not known.
	Node string
	// Since is when the conflict was found.
	Since time.Time
}

// loserHead is the first line of the value of a conflicting value's record, in JSON. The value
// itself follows.
type loserHead struct {
	Key         string `json:"key"`
	ContentType string `json:"type"`
	Node        string `json:"node,omitempty"`
	Ends        int64  `json:"ends,omitempty"`
}

// LoserPrefixOf returns the common beginning of the names for the conflicting values of key. The
// names for a longer key may begin with it, too, so check them with ParseLoserName.
func LoserPrefixOf(key string) string {
	const longest = 60 // version
	if name := LoserPrefix + key + loserVersion; len(name)+longest <= MaxKeyBytes {
		return name
	}
	sum := sha256.Sum256([]byte(key))
	return LoserPrefix + OwnPrefix + hex.EncodeToString(sum[:]) + loserVersion
}

// LoserName returns the key of the record for the conflicting value of key at v.
func LoserName(key string, v version.Version) string { return LoserPrefixOf(key) + v.String() }

// ParseLoserName returns the key and version in the name of a conflicting value's record. The key
// is empty if it is too long to be in the name.
func ParseLoserName(name string) (key string, v version.Version, err error) {
	text, ok := strings.CutPrefix(name, LoserPrefix)
	at := strings.LastIndex(text, loserVersion)
	if !ok || at < 0 {
		return "", version.Version{}, fmt.Errorf("%w: %q does not identify a conflicting value", ErrBadKey, name)
	}
	if v, err = version.Parse(text[at+len(loserVersion):]); OwnKey(text) {
		return "", v, err
	}
	return text[:at], v, err
}

// AsRecord returns the record that keeps l. It has no version and does not expire yet.
func (l Loser) AsRecord() Record {
	if l.Deleted {
		l.ContentType = DeletedType
	}
	// The error is always nil, because the fields are strings and a number.
	head, _ := json.Marshal(loserHead{Key: l.Key, ContentType: l.ContentType, Node: l.Node, Ends: l.Ends})
	value := make([]byte, 0, len(head)+1+len(l.Value))
	value = append(append(append(value, head...), '\n'), l.Value...)
	return Record{Key: LoserName(l.Key, l.Version), ContentType: LoserType, Value: value}
}

// DecodeLoser returns the conflicting value that a record keeps.
func DecodeLoser(r Record) (Loser, error) {
	_, v, err := ParseLoserName(r.Key)
	if err != nil {
		return Loser{}, err
	}
	line, value, found := bytes.Cut(r.Value, []byte("\n"))
	var head loserHead
	if err = json.Unmarshal(line, &head); err != nil || !found || LoserName(head.Key, v) != r.Key {
		return Loser{}, fmt.Errorf("%w: %s does not contain a conflicting value", ErrDamaged, r.Key)
	}
	kept := Record{
		Key: head.Key, Version: v, Deleted: head.ContentType == DeletedType, ContentType: head.ContentType, Value: value, Ends: head.Ends,
	}
	return Loser{Record: kept, Node: head.Node, Since: r.Version.Time()}, nil
}
