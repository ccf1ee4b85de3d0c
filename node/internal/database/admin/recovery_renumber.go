package admin

import (
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/longname"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// Renumbering moves the records of a backup from one numbered database, of either kind, to another one. From
// may be None, for the keys of a shared database 0. The zero value changes nothing.
//
// The hash in a shortened key covers the number of its database, so such a key is derived from its whole name again.
// Name records sort before all keys of a database, so a backup provides them in time.
type Renumbering struct {
	From, To int

	// longKeys is indexed by the digests of the old keys. It takes far less memory than their records do in the index.
	longKeys map[[sha256.Size]byte]longKey
	nameless uint64
}

// longKey is the new form of a shortened key: the first bytes of the result of Renumbering.Key, and a new suffix.
type longKey struct {
	kept   int
	suffix string
}

// Nameless returns the number of shortened keys so far whose whole names the backup lacks. Clients find them only
// under their shortened names.
func (n *Renumbering) Nameless() uint64 { return n.nameless }

// Key replaces the number in a key or prefix of the database, or in the name of a tree.
func (n *Renumbering) Key(key string) string {
	if n.From == n.To {
		return key
	}
	if n.From == head.None {
		return head.Prefix(n.To) + key
	}
	to := head.Prefixes(n.To)
	for i, prefix := range head.Prefixes(n.From) {
		if rest, found := strings.CutPrefix(key, prefix); found {
			return to[i] + rest
		}
	}
	return key
}

// Record returns the new form of the next record of a backup. Its key is empty if the record is no longer needed.
// Record fails if the key becomes too long.
func (n *Renumbering) Record(r record) (record, error) {
	if n.From == n.To {
		return r, nil
	}
	if longname.IsRecordKey(r.Key) && dbnumber.Of(string(r.Value)) == n.From {
		return n.moveName(r), nil
	}
	if tree := collection.TreeOf(r.ContentType, r.Value); tree != "" {
		r.Value = collection.WithTree(r.Value, n.Key(tree))
	} else if strings.HasPrefix(r.Key, head.GarbagePrefix) && !r.Deleted {
		r.Value = []byte(n.Key(string(r.Value)))
	}
	if isShortened(r.Key) {
		r.Key = n.moveShortened(r.Key, r.Deleted)
		return r, nil
	}
	key, err := n.validKey(r.Key)
	r.Key = key
	return r, err
}

func isShortened(key string) bool {
	_, hasRecordKey := longname.RecordKey(key)
	return hasRecordKey
}

// moveName returns the new form of a name record, and notes that of its key.
func (n *Renumbering) moveName(r record) record {
	name := n.Key(string(r.Value))
	key := longname.KeyOf(name)
	n.noteLongKey(longname.KeyOf(string(r.Value)), key)
	r.Key, _ = longname.RecordKey(key) // empty if the name fits behind a shorter number
	r.Value = []byte(name)
	return r
}

func (n *Renumbering) noteLongKey(old, key string) {
	moved := n.Key(old)
	kept := 0
	for kept < min(len(moved), len(key)) && moved[kept] == key[kept] {
		kept++
	}
	if n.longKeys == nil {
		n.longKeys = make(map[[sha256.Size]byte]longKey)
	}
	n.longKeys[sha256.Sum256([]byte(old))] = longKey{kept, strings.Clone(key[kept:])}
}

// moveShortened returns the new form of a shortened key.
func (n *Renumbering) moveShortened(key string, isDeleted bool) string {
	moved := n.Key(key)
	if known, found := n.longKeys[sha256.Sum256([]byte(key))]; found {
		return moved[:known.kept] + known.suffix
	}
	if len(moved) > replication.MaxKeyBytes {
		moved = longname.KeyOf(longname.Name(moved, nil))
	}
	if !isDeleted {
		n.nameless++
		n.noteLongKey(key, moved) // so that its holds do not count again
	}
	return moved
}

// Database returns the new form of the description of a database. The caller must pass the result to
// FinishHolds after the last record.
func (n *Renumbering) Database(saved backup.AtomicDatabase) (_ backup.AtomicDatabase, err error) {
	if saved.Number != n.From {
		return saved, nil
	}
	saved.Number = n.To
	saved.Holds = slices.Clone(saved.Holds)
	for i := 0; err == nil && i < len(saved.Holds); i++ {
		if key := saved.Holds[i].Key; !isShortened(key) {
			saved.Holds[i].Key, err = n.validKey(key)
		}
	}
	return saved, err
}

// FinishHolds moves the holds of shortened keys in a result of Database, which may be nil.
func (n *Renumbering) FinishHolds(saved *backup.AtomicDatabase) {
	if saved == nil || n.From == n.To {
		return
	}
	for i, held := range saved.Holds {
		if isShortened(held.Key) {
			saved.Holds[i].Key = n.moveShortened(held.Key, false)
		}
	}
}

func (n *Renumbering) validKey(key string) (string, error) {
	moved := n.Key(key)
	if len(moved) > replication.MaxKeyBytes {
		return "", errkind.Errorf(errkind.ErrDatabaseState,
			"The key %s would be too long in database %d. Copy the database with snakes import instead.", key, n.To)
	}
	return moved, nil
}
