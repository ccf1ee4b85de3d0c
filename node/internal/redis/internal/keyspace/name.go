package keyspace

import (
	"fmt"
	"strings"

	"github.com/protocol7/snakes/node/internal/frontend/keyname"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

const (
	// MaxDatabase is the highest database number.
	MaxDatabase = token.MaxDatabase
	// MaxName is the length of the longest key name in bytes.
	MaxName = 64 << 10
)

const errNotPlain = errreply.Error("ERR keys must consist of 1 to 255 letters and digits, " +
	"because this node runs with --keys plain")

// Key returns the key for a name in the database. It fails if the client may not access that key.
func (d *Database) Key(name []byte) (string, error) {
	key, err := d.encode(name)
	if err == nil && d.CheckKey != nil {
		err = d.CheckKey(key)
	}
	return key, err
}

// KeysOf returns the key for each name.
func (d *Database) KeysOf(names [][]byte) ([]string, error) {
	keys := make([]string, 0, len(names))
	for _, name := range names {
		key, err := d.Key(name)
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	return keys, nil
}

func (d *Database) encode(name []byte) (string, error) {
	if len(name) > MaxName {
		return "", errreply.Error(fmt.Sprintf("TOOLARGE the key has %d bytes, and the limit is %d", len(name), MaxName))
	}
	full := d.prefix + string(name)
	switch {
	case d.PlainKeys && !replication.IsAlphanumericKey(full[len(d.prefix):]):
		return "", errNotPlain
	case !strings.Contains(full, "%") && replication.ValidKey(full) == nil && !replication.IsInternalKey(full):
		return full, nil // needs no escaping, which EncodeName is slower to find out
	}
	if key, err := keyname.EncodeName(full); err == nil { // it fails only for a long name
		return key, nil
	}
	key, err := keyname.EncodeName(keyname.ShortenName(full))
	if err == nil && d.longNames != nil {
		d.longNames.Note(key, full)
	}
	return key, err
}
