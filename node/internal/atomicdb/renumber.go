package atomicdb

import (
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/collection"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/replication"
)

// Renumbering moves the records of a backup from one numbered database, of either kind, to another one. From
// may be None, for the keys of a shared database 0. The zero value changes nothing.
type Renumbering struct{ From, To int }

// Key returns the new form of a key of the database, or of the name of a tree.
func (n Renumbering) Key(key string) string {
	if n.From == n.To {
		return key
	}
	if n.From == None {
		return Prefix(n.To) + key
	}
	to := Prefixes(n.To)
	for i, prefix := range Prefixes(n.From) {
		if rest, found := strings.CutPrefix(key, prefix); found {
			return to[i] + rest
		}
	}
	return key
}

// Record returns the new form of a record. It fails if the key becomes too long.
func (n Renumbering) Record(r record) (record, error) {
	if n.From == n.To {
		return r, nil
	}
	if tree := collection.TreeOf(r.ContentType, r.Value); tree != "" {
		r.Value = collection.WithTree(r.Value, n.Key(tree))
	} else if strings.HasPrefix(r.Key, garbagePrefix) && !r.Deleted {
		r.Value = []byte(n.Key(string(r.Value)))
	}
	key, err := n.validKey(r.Key)
	r.Key = key
	return r, err
}

// Database returns the new form of the description of an atomic database.
func (n Renumbering) Database(saved backup.AtomicDatabase) (_ backup.AtomicDatabase, err error) {
	if saved.Number != n.From {
		return saved, nil
	}
	saved.Number = n.To
	saved.Holds = slices.Clone(saved.Holds)
	for i := 0; err == nil && i < len(saved.Holds); i++ {
		saved.Holds[i].Key, err = n.validKey(saved.Holds[i].Key)
	}
	return saved, err
}

func (n Renumbering) validKey(key string) (string, error) {
	moved := n.Key(key)
	if len(moved) > replication.MaxKeyBytes {
		return "", errkind.Errorf(errkind.ErrDatabaseState,
			"The key %s would be too long in database %d. Copy the database with snakes import instead.", key, n.To)
	}
	return moved, nil
}
