package engine

import (
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// The prefix of a database, such as "9/", follows each of these.
const (
	GarbagePrefix = replication.InternalPrefix + "garbage/"
	heldPrefix    = replication.InternalPrefix + "held/"
)

// HeadKey returns the key of the head of a database.
func HeadKey(number int) string { return replication.HeadPrefix + strconv.Itoa(number) }

// Prefix returns the prefix of the client keys of a database.
func Prefix(number int) string { return strconv.Itoa(number) + "/" }

// Prefixes returns the prefixes of all records of a database, except for its head.
func Prefixes(number int) []string {
	prefix := Prefix(number)
	return []string{prefix, replication.PagePrefix + prefix, GarbagePrefix + prefix, heldPrefix + prefix}
}

// None stands for no database.
const None = token.NoDatabase

// NumberOf returns the number with which a client key or a prefix starts, or None.
func NumberOf(key string) int { return token.DatabaseOf(key) }

// NumberOfHead is the inverse of HeadKey.
func NumberOfHead(key string) int {
	return NumberOf(strings.TrimPrefix(key, replication.HeadPrefix) + "/")
}

// HeadKeyOf returns the key of the head that a head or a write-back belongs to.
func HeadKeyOf(key string) string {
	if replication.IsHeadKey(key) {
		return key
	}
	if rest, isInternal := strings.CutPrefix(key, replication.InternalPrefix); isInternal {
		_, key, _ = strings.Cut(rest, "/") // see Prefixes
	}
	return HeadKey(NumberOf(key))
}
