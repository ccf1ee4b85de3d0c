package page

import (
	"crypto/sha256"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/keyname"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// delimiters are the characters that end a folder name.
const delimiters = "/:"

// Users see and type names literally, and links and hidden fields carry URL-encoded keys. Only a name that would be
// invisible or could not be typed appears in quotes, with the escapes of Go, and can be typed in that form.

// displayName returns the name of a key for display: "J%C3%B6rg" becomes "Jörg".
func displayName(key string) string { return quoteName(keyname.DecodeName(key)) }

// displayRest is displayName for the part of a key or prefix that follows parent. It returns "" if there is none.
func displayRest(parent, key string) string {
	rest := strings.TrimPrefix(keyname.DecodeName(key), keyname.DecodeName(parent))
	if rest == "" {
		return ""
	}
	return quoteName(rest)
}

// quoteName returns a name for display.
func quoteName(name string) string {
	if needsQuotes(name) {
		return strconv.Quote(name)
	}
	return name
}

func needsQuotes(name string) bool {
	isHidden := func(c rune) bool { return !unicode.IsPrint(c) }
	return name == "" || !utf8.ValidString(name) || strings.ContainsFunc(name, isHidden) || typedName(name) != name
}

// typedName is the inverse of quoteName. It ignores white space around the text.
func typedName(text string) string {
	text = strings.TrimSpace(text)
	if name, err := strconv.Unquote(text); err == nil && text == strconv.Quote(name) && needsQuotes(name) {
		return name
	}
	return text
}

// wholeName returns the name of a key, of which the key has only the beginning if it is a long Redis key. That
// beginning is the result if the name cannot be read.
func (p *Page) wholeName(w *web.Response, r *http.Request, key string) string {
	if _, _, isShortened := keyname.CutShortened(key); isShortened && w.Grant.Reaches(key) {
		if name, err := p.api.Databases.Name(r.Context(), key, replication.LevelDefault); err == nil {
			return name
		}
	}
	return keyname.DecodeName(key)
}

// encodedKey matches a word of an error message that may be a URL-encoded key, with its quotes.
var encodedKey = regexp.MustCompile(`"?[\w.~:@/%-]*%[0-9A-F]{2}[\w.~:@/%-]*"?`)

// describeError returns the message of err for users, who know a key by its name instead of its stored form.
func describeError(err error) string {
	return encodedKey.ReplaceAllStringFunc(errkind.DetailWithoutLevel(err), func(word string) string {
		if key := strings.Trim(word, `"`); isKeyPrefix(key) && strings.Count(word, `"`) != 1 {
			return strconv.Quote(keyname.DecodeName(key))
		}
		return word
	})
}

func isKeyPrefix(text string) bool { return replication.Span{Prefix: text, Limit: 1}.Valid() == nil }

// parseName returns the key for a name that a user has typed.
func parseName(text string) (string, error) {
	if strings.TrimSpace(text) == "" {
		return parseKey("")
	}
	return api.EncodeName(typedName(text))
}

// parseKey returns the key in a link. A link that was written by hand may lack the URL encoding.
func parseKey(text string) (string, error) {
	text = strings.TrimSpace(text)
	if !isKeyPrefix(text) {
		if key, err := keyname.EncodeName(text); err == nil {
			text = key
		}
	}
	return api.ParseKey(text)
}

// parsePrefix is like parseKey for a key prefix. It returns an invalid prefix unchanged, so that
// the listing reports the error.
func parsePrefix(text string) string {
	if !isKeyPrefix(text) {
		if prefix, err := keyname.EncodePrefix(text); err == nil {
			return prefix
		}
	}
	return text
}

// folderOf returns key up to and including its last delimiter.
func folderOf(key string) string { return key[:strings.LastIndexAny(key, delimiters)+1] }

// databasePrefix returns the prefix of the keys in a Redis database, or "" for token.NoDatabase.
func databasePrefix(number int) string {
	if number == token.NoDatabase {
		return ""
	}
	return strconv.Itoa(number) + "/"
}

// breadcrumbs returns links to root and to each folder from there down to folder.
func (p *Page) breadcrumbs(root, folder string) []link {
	crumbs := []link{{"All keys", keysPath}}
	if root != "" {
		crumbs[0].Name = p.crumbName("", root)
	}
	for start := len(root); start < len(folder); {
		end := start + strings.IndexAny(folder[start:], delimiters) + 1
		name := p.crumbName(folder[:start], folder[:end])
		crumbs = append(crumbs, link{name, position{Prefix: folder[:end]}.Path()})
		start = end
	}
	return crumbs
}

// crumbName is like folderName, but names a database as such.
func (p *Page) crumbName(parent, folder string) string {
	if number := p.databaseOf(folder); number != token.NoDatabase && folder == databasePrefix(number) {
		return "Database " + strconv.Itoa(number)
	}
	return folderName(parent, folder)
}

// folderName returns the name of a folder within its parent.
func folderName(parent, folder string) string {
	if kept, isCut := cutHashMarker(folder); isCut {
		return displayRest(parent, kept) + "…"
	}
	return displayRest(parent, folder)
}

// cutHashMarker returns the common beginning of the long keys in a folder, if the folder exists only because a colon
// precedes their hashes.
func cutHashMarker(folder string) (kept string, isCut bool) {
	kept, _, isCut = keyname.CutShortened(folder + strings.Repeat("0", 2*sha256.Size))
	return kept, isCut
}

// valuePath returns the URL of the editor for key.
func valuePath(key string) string { return editPath + "?key=" + url.QueryEscape(key) }
