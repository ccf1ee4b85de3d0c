package backup

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// AtomicDatabase describes a database in a backup. Its records are a consistent snapshot, and
// their versions have no meaning.
type AtomicDatabase struct {
	Number int `json:"number"`
	// Redeliver is set if redelivery applies to all pops, and NoRedelivery if it is off. Otherwise it applies to jobs.
	Redeliver    bool `json:"redeliver,omitempty"`
	NoRedelivery bool `json:"no_redelivery,omitempty"`
	// Omitted is set if the backup lacks the database, because a restore of it had not finished.
	Omitted bool `json:"omitted,omitempty"`
	// Suspect is set if a recovery may have left parts of transactions in the database.
	Suspect bool   `json:"suspect,omitempty"`
	Holds   []Hold `json:"holds,omitempty"`
}

// Hold has elements that were popped from a key, and were not yet known to have reached the client.
type Hold struct {
	ID  uint64 `json:"id"`
	Key string `json:"key"`
	// Ends is the expiry time that the key had, in Unix milliseconds, or 0.
	Ends int64 `json:"ends,omitempty"`
	// Elements is opaque. It is empty if the elements are in an internal record.
	Elements []byte `json:"elements,omitempty"`
}

// OwnerOf returns the number of the Redis database to which a client key or an internal record of a
// database belongs. It returns -1 for all other internal keys, and for keys that do not start with a
// database number.
func OwnerOf(key string) int { return dbnumber.Of(withoutPartPrefix(key)) }

// HasDatabase reports whether a database existed, and is among the selected keys of the backup. Otherwise the keys that
// start with its number are plain keys.
func (b *Reader) HasDatabase(number int) bool {
	_, found := b.findDatabase(number)
	return found
}

func (b *Reader) findDatabase(number int) (index int, found bool) {
	byNumber := func(d AtomicDatabase, number int) int { return d.Number - number }
	return slices.BinarySearchFunc(b.AtomicDatabases(), number, byNumber)
}

// isNumbered reports whether key starts with the number of a database, including 0, and a slash.
func isNumbered(key string) bool { return dbnumber.Of(key) != token.NoDatabase }

// IsRestorable reports whether a restore uses a record of the backup. It skips the tombstones of a dropped
// database, which backups of format 2 can contain. Any other record that would bypass
// the head of a database is an error that matches [ErrDamaged]. Nodes write no such backup, but a
// program that copies only the records of a backup does.
func (b *Reader) IsRestorable(r replication.Record) (bool, error) {
	if !r.Version.IsWriteBack() && !replication.IsHeadKey(r.Key) {
		return true, nil
	}
	if r.Deleted {
		return false, nil
	}
	if i, found := b.findDatabase(OwnerOf(r.Key)); !found || b.AtomicDatabases()[i].Omitted {
		return false, fmt.Errorf("%w: key %s belongs to no database of the backup", ErrDamaged, r.Key)
	}
	return true, nil
}

// SuspectDatabases returns the databases that may contain parts of transactions: those that were
// suspect, lack a record, or come from a single node. It is valid once [Reader.Next] has returned [io.EOF].
func (b *Reader) SuspectDatabases() (numbers []int) {
	lacksRecord := make(map[int]bool)
	for _, key := range b.Unreadable() {
		lacksRecord[OwnerOf(key)] = true
	}
	for _, d := range b.AtomicDatabases() {
		if !d.Omitted && (d.Suspect || lacksRecord[d.Number] || b.header.Incomplete) {
			numbers = append(numbers, d.Number)
		}
	}
	return numbers
}

// withoutPartPrefix turns the key of an internal record of a database, such as "-/page/9/x",
// into a key of that database. It returns other keys unchanged.
func withoutPartPrefix(key string) string {
	if internal, ok := strings.CutPrefix(key, replication.InternalPrefix); ok {
		kind, rest, _ := strings.Cut(internal, "/")
		if (kind == "page" || kind == "garbage" || kind == "held") && isNumbered(rest) {
			return rest
		}
	}
	return key
}

// parseDatabases parses and validates the body of a frame of kindDatabases.
func parseDatabases(body []byte) (databases []AtomicDatabase, _ error) {
	if err := json.Unmarshal(body, &databases); err != nil {
		return nil, err
	}
	previous := -1
	for _, database := range databases {
		if database.Number <= previous || database.Number > token.MaxDatabase {
			return nil, fmt.Errorf("database %d is out of order or range", database.Number)
		}
		previous = database.Number
		for _, held := range database.Holds {
			if !strings.HasPrefix(held.Key, fmt.Sprint(database.Number, "/")) || held.ID == 0 ||
				replication.ValidKey(held.Key) != nil {
				return nil, fmt.Errorf("database %d has an invalid hold", database.Number)
			}
		}
	}
	return databases, nil
}

// HasAtomicZero reports whether database 0 existed, and is among the selected keys of the backup.
func (b *Reader) HasAtomicZero() bool { return b.HasDatabase(0) }

// IsZeroShared reports whether the backup may have keys without a number that Redis clients used as database 0.
func (b *Reader) IsZeroShared() bool {
	return !b.header.SeparateZero && !b.HasAtomicZero() && !isNumbered(b.header.Scope.Prefix)
}
