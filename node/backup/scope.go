package backup

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// maxPrefixGroups limits the groups that are not databases, because every key may have a
// top-level prefix of its own.
const maxPrefixGroups = 100

// Scope selects the keys of a partial backup or restore. The zero Scope selects all records. Every
// other scope excludes internal keys, such as conflicting values, except those of databases.
type Scope struct {
	// Prefix selects the keys that start with it. It is URL-encoded like a key. The prefix of Redis
	// database N is "N/".
	Prefix string `json:"prefix,omitempty"`
	// DatabaseZero excludes the keys of the Redis databases 1 to 9999.
	DatabaseZero bool `json:"database_zero,omitempty"`
	// Unnumbered is set in addition to DatabaseZero to exclude the keys that start with "0/" too.
	Unnumbered bool `json:"unnumbered,omitempty"`
}

// ParseScope returns the scope of the keys in a Redis database that start with a URL-encoded prefix.
// Either argument may be empty. The database "none" has the keys without a number. See also [Scope.Resolve].
func ParseScope(database, prefix string) (Scope, error) {
	s := Scope{Prefix: prefix, DatabaseZero: database == "0" || database == "none", Unnumbered: database == "none"}
	if database != "" && !s.DatabaseZero {
		if _, ok := token.ParseDatabase(database); !ok {
			return Scope{}, fmt.Errorf("db must be a number from 0 to %d, or none", token.MaxDatabase)
		}
		s.Prefix = database + "/" + prefix
	}
	if (replication.Span{Prefix: s.Prefix, Limit: 1}).Valid() != nil || replication.IsInternalKey(s.Prefix) {
		return Scope{}, fmt.Errorf("prefix must be the start of a key: at most %d characters, "+
			"not starting with / or -/, and without an empty, . or .. segment", replication.MaxKeyBytes)
	}
	if s.DatabaseZero && dbnumber.Of(prefix) > 0 {
		return Scope{}, errors.New("prefix selects another database than db " + database)
	}
	return s, nil
}

// Resolve returns the scope that s stands for in a cluster or a backup. Database 0 is the prefix "0/" unless it
// shares the keys without a number there; see [Header.SeparateZero].
func (s Scope) Resolve(isZeroSeparate bool) Scope {
	if isZeroSeparate && s.DatabaseZero && !s.Unnumbered {
		return Scope{Prefix: "0/" + s.Prefix}
	}
	return s
}

// IsAll reports whether s selects all records.
func (s Scope) IsAll() bool { return s == Scope{} }

// Contains reports whether s selects key.
func (s Scope) Contains(key string) bool {
	key = withoutPartPrefix(key)
	switch {
	case s.IsAll():
		return true
	case replication.IsInternalKey(key), s.DatabaseZero && dbnumber.Of(key) > 0, s.Unnumbered && isNumbered(key):
		return false
	}
	return strings.HasPrefix(key, s.Prefix)
}

// String describes s, for example as "database 1" or "prefix shop/".
func (s Scope) String() string {
	database := ""
	if number := dbnumber.Of(s.Prefix); number > 0 || number == 0 && !s.DatabaseZero {
		database = strconv.Itoa(number)
	}
	rest := strings.TrimPrefix(s.Prefix, database+"/")
	if s.DatabaseZero {
		database = "0"
	}
	switch {
	case s.IsAll():
		return "all keys"
	case s.Unnumbered && s.Prefix == "":
		return "the keys without a database number"
	case database == "" || s.Unnumbered:
		return "prefix " + s.Prefix
	case rest == "":
		return "database " + database
	}
	return "prefix " + rest + " in database " + database
}

// DatabaseOf returns the number with which key starts, or else 0. ok is false for an internal key.
// That database need not exist; see [Reader.HasDatabase].
func DatabaseOf(key string) (number int, ok bool) {
	return max(0, dbnumber.Of(key)), !replication.IsInternalKey(key)
}

// SettingsGroup is the group of the settings that are stored in the cluster.
const SettingsGroup = replication.SettingPrefix

// Grouper assigns keys to the groups by which backups and restores are summarized. The zero value
// is ready to use. It is not safe for concurrent use.
type Grouper struct {
	// Within is a prefix of all keys. No group is wider than it.
	Within string
	// Databases knows which databases exist, as a [Reader] does. If it is nil, every number counts as a database.
	Databases interface{ HasDatabase(number int) bool }

	last     string // the most recent top-level prefix
	prefixes int
}

// GroupOf returns the prefix of the group of key: its Redis database, such as "1/", or else its
// start up to the first slash or colon. It returns Within for keys without such a prefix, and for
// all top-level prefixes after the first hundred. Keys must be passed in ascending order.
func (g *Grouper) GroupOf(key string) string {
	key = withoutPartPrefix(key)
	prefix := key[:strings.IndexAny(key, "/:")+1]
	isInDatabase := isNumbered(key) && (g.Databases == nil || g.Databases.HasDatabase(dbnumber.Of(key)))
	switch {
	case len(prefix) <= len(g.Within):
		return g.Within
	case strings.HasPrefix(key, SettingsGroup):
		return SettingsGroup
	case strings.HasPrefix(key, replication.HistoryPrefix):
		return replication.HistoryPrefix
	case isInDatabase, replication.IsInternalKey(key), prefix == g.last:
		return prefix
	case g.prefixes == maxPrefixGroups:
		return g.Within
	}
	g.last = prefix
	g.prefixes++
	return prefix
}
