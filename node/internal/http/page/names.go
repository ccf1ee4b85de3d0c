package page

import (
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/keyname"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// delimiters are the characters that end a folder name.
const delimiters = "/:"

// displayName decodes a key, or part of one, for display: "J%C3%B6rg" becomes "Jörg". It keeps the
// URL-encoded form if the name would be invisible or ambiguous.
func displayName(key string) string {
	name := keyname.DecodeName(key)
	isHidden := func(c rune) bool { return !unicode.IsPrint(c) || c == '%' }
	if name == "" || name != strings.TrimSpace(name) || !utf8.ValidString(name) ||
		strings.ContainsFunc(name, isHidden) {
		return key
	}
	return name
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

// parseKey returns the key that a user has typed, either URL-encoded or as displayName shows it.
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

// crumbName returns the name of a folder within its parent.
func (p *Page) crumbName(parent, folder string) string {
	if number := p.databaseOf(folder); number != token.NoDatabase && folder == databasePrefix(number) {
		return "Database " + strconv.Itoa(number)
	}
	return displayName(folder[len(parent):])
}

// valuePath returns the URL of the editor for key.
func valuePath(key string) string { return editPath + "?key=" + url.QueryEscape(key) }
