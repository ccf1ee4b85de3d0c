package head

import (
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// GarbagePrefix starts the keys of garbage markers, and heldPrefix those of held elements. The prefix of a database,
// such as "9/", follows each.
const (
	GarbagePrefix = replication.InternalPrefix + "garbage/"
	heldPrefix    = replication.InternalPrefix + "held/"
)

// Key returns the key of the head of a database.
func Key(number int) string { return replication.HeadPrefix + strconv.Itoa(number) }

// Prefix returns the prefix of the client keys of a database.
func Prefix(number int) string { return strconv.Itoa(number) + "/" }

// Prefixes returns the prefixes of all records of a database, except for its head.
func Prefixes(number int) []string {
	prefix := Prefix(number)
	return []string{prefix, replication.PagePrefix + prefix, GarbagePrefix + prefix, heldPrefix + prefix}
}

// None stands for no database.
const None = token.NoDatabase

// NumberOfHead is the inverse of Key.
func NumberOfHead(key string) int {
	return dbnumber.Of(strings.TrimPrefix(key, replication.HeadPrefix) + "/")
}

// KeyOf returns the key of the head that a head or a write-back belongs to.
func KeyOf(key string) string {
	if replication.IsHeadKey(key) {
		return key
	}
	if rest, isInternal := strings.CutPrefix(key, replication.InternalPrefix); isInternal {
		_, key, _ = strings.Cut(rest, "/") // see Prefixes
	}
	return Key(dbnumber.Of(key))
}

// PageKey returns the key of page n of a tree.
func PageKey(tree string, n uint64) string { return tree + strconv.FormatUint(n, 10) }

// BinaryType is the content type of the internal records of a database, other than its head.
const BinaryType = "application/octet-stream"
