package backup

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/protocol7/snakes/replication"
)

// AtomicDatabase describes an atomic database in a backup. Its records are a consistent snapshot, and
// their versions have no meaning.
type AtomicDatabase struct {
	Number int `json:"number"`
	// Redeliver is the setting of that name.
	Redeliver bool `json:"redeliver,omitempty"`
	// Omitted is set if the backup lacks the database, because a restore of it had not finished.
	Omitted bool   `json:"omitted,omitempty"`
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

// OwnerOf returns the number of the Redis database to which a client key or an internal record of an
// atomic database belongs. It returns 0 for all other internal keys.
func OwnerOf(key string) int {
	number, _ := DatabaseOf(withoutPartPrefix(key))
	return number
}

// withoutPartPrefix turns the key of an internal record of an atomic database, such as "-/page/9/x",
// into a key of that database. It returns other keys unchanged.
func withoutPartPrefix(key string) string {
	if internal, ok := strings.CutPrefix(key, replication.InternalPrefix); ok {
		kind, rest, _ := strings.Cut(internal, "/")
		if (kind == "page" || kind == "garbage" || kind == "held") && databaseOf(rest) != "" {
			return rest
		}
	}
	return key
}

// parseAtomicDatabases parses and validates the body of a frame of kindAtomic.
func parseAtomicDatabases(body []byte) (databases []AtomicDatabase, _ error) {
	if err := json.Unmarshal(body, &databases); err != nil {
		return nil, err
	}
	previous := 0
	for _, database := range databases {
		if database.Number <= previous || database.Number > maxDatabase {
			return nil, fmt.Errorf("database %d is out of order or range", database.Number)
		}
		previous = database.Number
		for _, held := range database.Holds {
			number, _ := DatabaseOf(held.Key)
			if number != database.Number || held.ID == 0 || replication.ValidKey(held.Key) != nil {
				return nil, fmt.Errorf("database %d has an invalid hold", database.Number)
			}
		}
	}
	return databases, nil
}
