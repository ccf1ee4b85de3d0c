package access

import (
	"strings"
	"sync"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// Policy applies the scope and the size limit of one grant. It is safe for concurrent use.
type Policy struct {
	Grant token.Grant

	isUnrestricted bool     // if set, all checks pass, because the guards have checked the role
	meter          *meter   // nil without a size limit
	cache          Cache    // nil without eviction
	hotKeys        *HotKeys // may be nil
}

// IsUnrestricted reports whether a grant has no scope, size limit, eviction or ban on bulk deletes, so
// that its role is all there is to check.
func IsUnrestricted(g token.Grant) bool {
	return g.ReachesAll() && g.MaxSize == 0 && !g.Evict && !g.DenyBulkDelete
}

// CheckRead returns an error that wraps [errkind.ErrForbidden] unless the token may read key.
func (p *Policy) CheckRead(key string) error {
	if !p.isUnrestricted && !p.Grant.Reaches(key) {
		return p.Forbidden()
	}
	return nil
}

// CheckWrite returns an error that wraps [errkind.ErrForbidden] unless the token may change key. It
// ignores the size limit.
func (p *Policy) CheckWrite(key string) error {
	if err := p.CheckRead(key); err != nil || p.isUnrestricted || p.Grant.Role >= token.Write {
		return err
	}
	return errkind.Errorf(errkind.ErrForbidden,
		"%s cannot change keys, because it has the %s role.", p.subject(), p.Grant.Role)
}

// Narrow returns the prefix of the keys that start with prefix and are in the scope. The error
// wraps [errkind.ErrForbidden] if no key can be both.
func (p *Policy) Narrow(prefix string) (string, error) {
	if strings.HasPrefix(p.Grant.Prefix, prefix) {
		prefix = p.Grant.Prefix
	}
	return prefix, p.CheckRead(prefix)
}

// NarrowWrite is like Narrow, for an operation that deletes the keys.
func (p *Policy) NarrowWrite(prefix string) (string, error) {
	if p.Grant.DenyBulkDelete {
		return "", errkind.Errorf(errkind.ErrForbidden,
			"%s cannot flush a database or delete by prefix, because it has bulk-delete=deny.", p.subject())
	}
	prefix, _ = p.Narrow(prefix) // CheckWrite repeats the check
	return prefix, p.CheckWrite(prefix)
}

// Forbidden returns the error for an operation outside the scope.
func (p *Policy) Forbidden() error {
	g := p.Grant
	switch database := dbnumber.Of(g.Prefix); {
	case g.Role < token.Read:
		return errkind.Errorf(errkind.ErrForbidden,
			"%s cannot access keys, because it has the %s role.", p.subject(), g.Role)
	case database != token.NoDatabase:
		return errkind.Errorf(errkind.ErrForbidden,
			"%s can access only keys that start with %s, which are in Redis database %d.",
			p.subject(), g.Prefix, database)
	}
	return errkind.Errorf(errkind.ErrForbidden, "%s can access only keys that start with %s", p.subject(), g.Prefix)
}

// subject returns the start of a sentence about the token.
func (p *Policy) subject() string {
	if p.Grant.Name == "" {
		return "This token"
	}
	return "The token " + p.Grant.Name
}

// Views creates and caches one view of type V for each grant. It is safe for concurrent use.
type Views[V any] struct {
	// Quotas measures the scopes that have a size limit.
	Quotas *Quotas
	// New returns the view that applies a policy.
	New func(*Policy) V

	mu    sync.RWMutex // guards views
	views map[token.Grant]V
}

// maxViews bounds the cache, which otherwise grows each time the tokens change.
const maxViews = 10 * token.MaxTokens

// For returns the view for a grant.
func (v *Views[V]) For(grant token.Grant) V {
	v.mu.RLock()
	view, found := v.views[grant]
	v.mu.RUnlock()
	if found {
		return view
	}
	view = v.New(v.Quotas.Policy(grant))
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.views == nil || len(v.views) == maxViews {
		v.views = make(map[token.Grant]V)
	}
	v.views[grant] = view
	return view
}

// CountKey counts an operation for the busiest keys. The transactions of databases call it.
func (p *Policy) CountKey(key string, isWrite bool) { p.hotKeys.count(key, isWrite) }
