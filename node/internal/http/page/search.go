package page

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/keyname"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// maxComparedNames is the number of keys whose whole names one page of a long search examines.
const maxComparedNames = 1000

// parsePosition returns the position that the parameters describe. If they include a database, the prefix is a
// search that the user has typed.
func (p *Page) parsePosition(grant token.Grant, parameters map[string]string) (position, error) {
	database, err := strconv.Atoi(cmp.Or(parameters["db"], strconv.Itoa(allKeys)))
	if err != nil || database < allKeys || database > token.MaxDatabase {
		return position{}, errkind.Errorf(errkind.ErrBadParameter, "db must be a number from 0 to %d, not %q.",
			token.MaxDatabase, errkind.Truncate(parameters["db"]))
	}
	text := strings.TrimSuffix(strings.TrimSpace(parameters["prefix"]), "*") // Redis users type user:*
	at := position{Prefix: parsePrefix(text), After: parameters["after"], Flat: parameters["flat"] != ""}
	if parameters["db"] != "" {
		at.Prefix = resolveSearch(typedName(text), database, grant.Prefix, p.keyFinder(grant))
		at.isEverywhere = database == allKeys
	}
	return at, nil
}

// keyFinder returns a function that reports whether this node has keys with a prefix.
func (p *Page) keyFinder(grant token.Grant) func(prefix string) bool {
	return func(prefix string) bool { return p.api.For(grant).Store.Usage(storedPrefix(prefix)).Keys > 0 }
}

// resolveSearch returns the key prefix for a search in a database, by a token with the given scope. Users may repeat
// the number of the database, and omit the prefix of their scope. The first reading that has keys applies.
func resolveSearch(typed string, database int, scope string, hasKeys func(prefix string) bool) string {
	literal := joinPrefix(databasePrefix(database), typed, hasKeys)
	readings := []string{literal}
	if database != allKeys && dbnumber.Of(typed) == database {
		readings = append(readings, joinPrefix("", typed, hasKeys))
	}
	fallback := literal
	if scope != "" && (database == allKeys || database == dbnumber.Of(scope)) {
		readings = append(readings, joinPrefix(scope, typed, hasKeys))
		if !strings.HasPrefix(literal, scope) && !strings.HasPrefix(scope, literal) {
			fallback = joinPrefix(scope, typed, hasKeys)
		}
	}
	for _, prefix := range readings {
		if strings.HasPrefix(storedPrefix(prefix), scope) && hasKeys(prefix) {
			return prefix
		}
	}
	return fallback
}

// joinPrefix returns the key prefix of the names that continue a valid prefix with text. It may be longer than a key.
// If text ends with a segment such as "..", which has a special encoding, the keys with that segment come first.
func joinPrefix(prefix, text string, hasKeys func(prefix string) bool) string {
	name := keyname.DecodeName(prefix) + text
	whole := keyname.EncodeLongName(name)
	partial, err := keyname.EncodePrefix(name)
	if err != nil || !strings.HasPrefix(whole, partial) && hasKeys(whole) {
		return whole
	}
	return partial
}

// storedPrefix returns what the keys with a prefix have in common in the index. That is the prefix itself, unless it
// extends into the part that a database replaces with a hash in a long key.
func storedPrefix(prefix string) string {
	if dbnumber.Of(prefix) == token.NoDatabase && isKeyPrefix(prefix) {
		return prefix
	}
	name := keyname.DecodeName(prefix)
	kept, _, _ := keyname.CutShortened(keyname.ShortenName(name + strings.Repeat("x", replication.MaxKeyBytes)))
	if len(kept) >= len(name) {
		return prefix
	}
	stored, _ := keyname.EncodePrefix(kept) // kept is short enough
	return stored
}

// findKeys returns the keys and folders of a page. A search beyond storedPrefix compares the whole names, and has no
// folders.
func (p *Page) findKeys(w *web.Response, r *http.Request, at position) (page api.KeyPage, status int, err error) {
	stored := storedPrefix(at.Prefix)
	if stored == at.Prefix {
		return p.fetchKeys(w, r, at, listLimit)
	}
	listed, status, err := p.fetchKeys(w, r, position{Prefix: stored, After: at.After, Flat: true}, maxComparedNames)
	page.Next = listed.Next
	wanted := keyname.DecodeName(at.Prefix)
	for _, candidate := range listed.Keys {
		key := candidate.Key.Key
		name, err := p.api.Databases.Name(r.Context(), key, replication.LevelDefault)
		if err != nil && !errors.Is(err, replication.ErrNotFound) {
			return page, http.StatusServiceUnavailable, err
		}
		if !strings.HasPrefix(name, wanted) && !strings.HasPrefix(key, at.Prefix) {
			continue
		}
		if len(page.Keys) == listLimit {
			page.Next = page.Keys[listLimit-1].Key.Key
			break
		}
		page.Keys = append(page.Keys, candidate)
	}
	return page, status, err
}

// addDatabaseMatches adds a folder for each database in which the search finds keys, because Redis
// clients know their keys without the prefix of the database.
func (p *Page) addDatabaseMatches(w *web.Response, r *http.Request, l *keyList) {
	for _, option := range l.Databases {
		prefix := joinPrefix(databasePrefix(option.Number), keyname.DecodeName(l.Prefix), p.keyFinder(w.Grant))
		at := position{Prefix: prefix, Flat: l.Flat}
		if strings.HasPrefix(at.Prefix, l.Prefix) { // the list has these keys already
			continue
		}
		stored := storedPrefix(at.Prefix)
		usage := p.api.For(w.Grant).Store.Usage(stored)
		if usage.Keys > 0 && stored != at.Prefix {
			l.IsLong = true
			// If the keys on one page are not all, the count from the index remains as an upper bound.
			if page, _, err := p.findKeys(w, r, at); err == nil && page.Next == "" {
				usage.Keys = int64(len(page.Keys))
			}
		}
		if usage.Keys > 0 {
			l.Folders = append(l.Folders, folder{displayName(stored) + "…", at.Path(), option.Number, usage.Keys})
			l.Usage = l.Usage.Plus(usage)
		}
	}
}
