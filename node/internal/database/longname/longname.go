package longname

import (
	"strings"

	"github.com/protocol7/snakes/node/internal/frontend/keyname"
	"github.com/protocol7/snakes/replication"
)

const (
	// marker precedes the hash in the key of a name record.
	marker = "~name:"
	// hashDigits is how much of the hash that key repeats. The rest is left out so that the key is shorter
	// than the shortened one, and can repeat all that precedes the hash.
	hashDigits = 48
)

// RecordKey returns the key of the name record of a client key, or false if that key is not shortened.
func RecordKey(key string) (string, bool) {
	kept, hash, isShortened := keyname.CutShortened(key)
	if !isShortened || replication.IsInternalKey(key) {
		return "", false
	}
	return replication.PagePrefix + kept + marker + hash[:hashDigits], true
}

// IsRecordKey reports whether key is that of a name record.
func IsRecordKey(key string) bool {
	return strings.HasPrefix(key, replication.PagePrefix) &&
		strings.HasSuffix(key[:max(0, len(key)-hashDigits)], marker)
}

// KeyOf returns the key for a name of any length.
func KeyOf(name string) string {
	key, _ := keyname.EncodeName(keyname.ShortenName(name)) // a shortened name fits
	return key
}

// Name returns the name of key. stored is the value of its name record, or nil.
func Name(key string, stored []byte) string {
	if len(stored) > 0 && KeyOf(string(stored)) == key {
		return string(stored)
	}
	return keyname.DecodeName(key)
}
