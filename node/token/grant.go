package token

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/textfile"
)

// Role is a client's permission level. Each role includes the permissions of the lower ones.
type Role int

// The roles, from lowest to highest.
const (
	None    Role = iota // only requests that need no token
	Monitor             // read metrics and status, but no keys, key names or values
	Read                // read keys
	Write               // change keys
	Admin               // change the cluster
)

// roleNames are the names of the roles in a token file, indexed by Role.
var roleNames = []string{"nothing", "monitor", "read", "write", "admin"}

// String returns the name of r in a token file.
func (r Role) String() string { return roleNames[r] }

// MaxDatabase is the highest Redis database number.
const MaxDatabase = 9999

// Grant describes the permissions of a token. It does not contain the token, so it is safe to log.
// The zero Grant permits nothing. Grants are comparable.
type Grant struct {
	Role Role
	// Name identifies the application in logs and metrics. It may be empty, and several tokens may
	// share it. It consists of ASCII letters, digits and the characters ".-_".
	Name string
	// Prefix is the scope: the token can access only keys with this prefix, which is URL-encoded
	// like a key. Empty means all keys.
	Prefix string
	// MaxSize is the disk space in bytes that the scope may use on each node before the token can
	// no longer add data. Zero means no limit.
	MaxSize int64
	// NonAtomic lets Redis scripts, COPY, PFMERGE and the STORE commands use several keys, without
	// atomicity.
	NonAtomic bool
	// DenyBulkDelete forbids FLUSHDB, FLUSHALL and deleting by prefix.
	DenyBulkDelete bool

	maxSizeText string    // MaxSize in its configured unit; empty if that is the unit of textfile.FormatSize
	validity    *validity // nil if the grant is not from a Set
}

// validity signals revocation. Its context is cancelled when the token is removed, or when its role
// or scope changes.
type validity struct {
	ctx    context.Context
	revoke context.CancelFunc
	usage  *usage
}

// MaxSizeText returns MaxSize in the unit in which it was configured.
func (g Grant) MaxSizeText() string { return cmp.Or(g.maxSizeText, textfile.FormatSize(g.MaxSize)) }

// Label returns the name of the token, or its role if it has no name.
func (g Grant) Label() string { return cmp.Or(g.Name, g.Role.String()) }

// ReachesAll reports whether the token may read every key.
func (g Grant) ReachesAll() bool { return g.Role >= Read && g.Prefix == "" }

// Reaches reports whether the token may read key, or every key that starts with it.
func (g Grant) Reaches(key string) bool { return g.Role >= Read && strings.HasPrefix(key, g.Prefix) }

// Covers reports whether the token may read every key that other may read. It determines whether a
// client may see or close another client's connections and commands.
func (g Grant) Covers(other Grant) bool {
	return g.ReachesAll() || other.Role >= Read && g.Reaches(other.Prefix)
}

// Database returns the Redis database that contains the scope. Database 0 contains all keys.
func (g Grant) Database() int {
	first, _, found := strings.Cut(g.Prefix, "/")
	if number, ok := parseDatabase(first); found && ok {
		return number
	}
	return 0
}

// parseDatabase parses the canonical form of a database number from 1 to MaxDatabase.
func parseDatabase(text string) (number int, ok bool) {
	number, err := strconv.Atoi(text)
	return number, err == nil && 1 <= number && number <= MaxDatabase && strconv.Itoa(number) == text
}

// OnRevoke calls f in a new goroutine when the token is removed from the token file, or when its
// role or scope changes, unless stop is called first. If that has already happened, it calls f
// immediately.
func (g Grant) OnRevoke(f func()) (stop func() bool) {
	if g.validity == nil {
		return func() bool { return true }
	}
	return context.AfterFunc(g.validity.ctx, f)
}
