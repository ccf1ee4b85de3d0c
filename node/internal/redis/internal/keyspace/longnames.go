package keyspace

import (
	"github.com/protocol7/snakes/node/internal/frontend/keyname"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
)

const (
	// minKeptBytes is a lower bound for the encoded length of the part of a name that a shortened key keeps.
	minKeptBytes = 160
	// matchSteps limits the work of matching one page of names. Only long names can exceed it.
	matchSteps = 1 << 27
)

const errSlowPattern = errreply.Error("ERR matching the pattern against long keys takes too long; " +
	"use a shorter pattern, or SCAN with a smaller COUNT")

// LongNames stores the whole names of shortened keys. They include the prefix of the database.
type LongNames interface {
	// Note is called for each key that is shortened.
	Note(key, name string)
	// Name returns the whole name of a key if it is known, and otherwise its decoded form. It may return
	// replication.ErrNotFound if the key has been deleted.
	Name(key string) (string, error)
}

// WithLongNames returns a copy of d that lists whole names.
func (d *Database) WithLongNames(names LongNames) Database {
	with := *d
	with.longNames = names
	return with
}

// nameOf returns the name of a key, with the prefix of the database.
func (d *Database) nameOf(key string) (string, error) {
	if d.longNames == nil {
		return keyname.DecodeName(key), nil
	}
	return d.longNames.Name(key)
}

// keptPrefix returns a beginning of prefix with which the keys of all names that have prefix start, even the
// shortened ones.
func keptPrefix(prefix string) string {
	prefix = prefix[:min(len(prefix), minKeptBytes)]
	for {
		if key, err := keyname.EncodePrefix(prefix); err == nil && len(key) <= minKeptBytes {
			return prefix
		}
		prefix = prefix[:len(prefix)-1]
	}
}
