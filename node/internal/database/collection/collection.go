package collection

import (
	"bytes"
	"cmp"
	"mime"
	"strings"
)

// Type is the Redis type of a value.
type Type uint8

const (
	// String is the type of every value that is not a collection.
	String Type = iota
	// Hash maps fields to values, in insertion order.
	Hash
	// Set holds distinct members, in insertion order.
	Set
	// SortedSet maps members to scores, in the order of [Compare].
	SortedSet
	// List holds elements, which may repeat.
	List
	// Stream holds entries in the order of their IDs. It is always stored as a [Paged].
	Stream
)

const mediaType = "application/json"

var (
	names        = [...]string{"string", "hash", "set", "zset", "list", "stream"}
	contentTypes = [...]string{
		Hash:      mediaType + "; redis=hash",
		Set:       mediaType + "; redis=set",
		SortedSet: mediaType + "; redis=zset",
		List:      mediaType + "; redis=list",
		Stream:    mediaType + "; redis=stream",
	}
	pagedContentTypes = [...]string{
		Hash:      pagedPrefix + "hash",
		Set:       pagedPrefix + "set",
		SortedSet: pagedPrefix + "zset",
		List:      pagedPrefix + "list",
		Stream:    pagedPrefix + "stream",
	}
)

// String returns the name that the TYPE command uses.
func (t Type) String() string { return names[t] }

// ContentType returns the content type of the JSON of a collection. It is empty for String.
func (t Type) ContentType() string { return contentTypes[t] }

// ParseType returns the type with the given name, ignoring case. It returns String and false for
// other names.
func ParseType(name string) (Type, bool) {
	for t, known := range names {
		if strings.EqualFold(name, known) {
			return Type(t), true
		}
	}
	return String, false
}

// TypeOf returns the type of a value with the given content type. Case, spacing, quotes and other
// parameters such as charset make no difference.
func TypeOf(contentType string) Type {
	if name, isPaged := strings.CutPrefix(contentType, pagedPrefix); isPaged {
		t, _ := ParseType(name)
		return t
	}
	if len(contentType) <= len(mediaType) || !strings.EqualFold(contentType[:len(mediaType)], mediaType) {
		return String
	}
	for t, canonical := range contentTypes[:Stream] {
		if contentType == canonical {
			return Type(t)
		}
	}
	media, parameters, err := mime.ParseMediaType(contentType)
	if err != nil || media != mediaType {
		return String
	}
	if t, _ := ParseType(parameters["redis"]); t != Stream { // a stream is never stored as JSON
		return t
	}
	return String
}

// brackets returns the characters that open and close the JSON of a collection.
func (t Type) brackets() (opening, closing byte) {
	if t == Hash || t == SortedSet {
		return '{', '}'
	}
	return '[', ']'
}

// Member is a field of a hash, a member of a set or sorted set, or an element of a list.
type Member struct {
	Name []byte
	// Value is used by hashes and streams only.
	Value []byte
	// Score is used by sorted sets only. It is never NaN.
	Score float64
}

// Compare orders members as a sorted set does: by score, and then by name.
func Compare(a, b Member) int {
	if a.Score != b.Score {
		return cmp.Compare(a.Score, b.Score)
	}
	return bytes.Compare(a.Name, b.Name)
}
