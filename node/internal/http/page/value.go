package page

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
)

const (
	// maxText is the size limit for editing a text, and maxImage is the limit for displaying an
	// image.
	maxText  = 64 << 10
	maxImage = 4 << 20
	// previewBytes is how much of a binary value or a larger text is shown.
	previewBytes = 4 << 10
	// excerptRunes and excerptBytes are how much of a text and of a binary value a list shows.
	excerptRunes = 80
	excerptBytes = 12
)

// imageTypes are the types of images that cannot run code. SVG can, and counts as text.
var imageTypes = []string{
	"image/png",
	"image/jpeg",
	"image/gif",
	"image/webp",
	"image/avif",
	"image/bmp",
	"image/x-icon",
	"image/vnd.microsoft.icon",
}

// kind is the type of a value as the UI names it. It is one of the constants below, or the Redis
// type of a collection.
type kind string

const (
	kindString kind = "string"
	kindJSON   kind = "json"
	kindImage  kind = "image"
	kindBinary kind = "binary"
)

// value is the value of a key. It is untrusted.
type value struct {
	client.Value
	Kind          kind
	Table         *table // nil unless the value is a collection
	Problem       string // why the value is not the collection that its content type claims
	ETag          string
	Written, Ends time.Time // Ends is zero if the value does not expire
}

// parseValue determines the kind of a value. offset is the first row of a collection to show.
func parseValue(data []byte, contentType string, offset int) *value {
	v := &value{Data: data, ContentType: contentType}
	if of := collection.TypeOf(contentType); of != collection.String {
		table, err := parseTable(data, contentType, offset)
		if err == nil {
			v.Kind = kind(of.String())
			v.Table = table
			return v
		}
		v.Problem = fmt.Sprintf("Redis commands cannot use this value, because it is not a valid %s: %v", of, err)
	}
	switch {
	case isImageType(contentType):
		v.Kind = kindImage
	case !isText(data):
		v.Kind = kindBinary
	case isJSON(data):
		v.Kind = kindJSON
	default:
		v.Kind = kindString
	}
	return v
}

// newValue returns the value with this data and the headers of response.
func newValue(response *web.SubResponse, data []byte, contentType string, offset int) *value {
	at := func(name string) time.Time {
		t, _ := http.ParseTime(response.Header().Get(name)) // zero if there is none
		return t
	}
	v := parseValue(data, contentType, offset)
	v.ETag = response.Header().Get("Etag")
	v.Written = at("Last-Modified")
	v.Ends = at("Expires")
	return v
}

// readValue returns the value of a valid key, or nil if it has none.
func (p *Page) readValue(w *web.Response, r *http.Request, key string) (*value, error) {
	return p.readValueFrom(w, r, key, 0)
}

// readValueFrom is like readValue, and shows a collection from the row offset on.
func (p *Page) readValueFrom(w *web.Response, r *http.Request, key string, offset int) (*value, error) {
	response := p.api.SendSubRequest(w, r, http.MethodGet, "/"+key, make(http.Header), nil)
	defer response.Close()
	// The API reports a missing key as a bad key if --keys plain does not allow it.
	if errors.Is(response.Err, replication.ErrNotFound) || errors.Is(response.Err, replication.ErrBadKey) {
		return nil, nil
	}
	if response.Err != nil {
		return nil, response.Err
	}
	v := newValue(response, response.Body, response.Header().Get("Content-Type"), offset)
	if !collection.IsPaged(v.ContentType) {
		return v, nil
	}
	table, err := p.readTable(w, r, key, offset)
	if err != nil && !errors.Is(err, replication.ErrNotFound) {
		return nil, err
	}
	if table == nil { // it has just been replaced or deleted
		return p.readValueFrom(w, r, key, offset)
	}
	v.Table = table
	v.ContentType = table.of.ContentType()
	return v, nil
}

// isText reports whether data is UTF-8 without control characters other than tabs and line breaks.
func isText(data []byte) bool {
	return utf8.Valid(data) && !bytes.ContainsFunc(data, func(c rune) bool {
		return unicode.IsControl(c) && c != '\t' && c != '\r' && c != '\n'
	})
}

// isImageType reports whether contentType, which may have parameters, is one of imageTypes.
func isImageType(contentType string) bool {
	name, _, _ := strings.Cut(contentType, ";")
	return slices.Contains(imageTypes, strings.ToLower(strings.TrimSpace(name)))
}

// IsText reports whether the value is shown as text.
func (v *value) IsText() bool { return v.Kind == kindString || v.Kind == kindJSON }

// IsImage reports whether the value is shown as an image.
func (v *value) IsImage() bool { return v.Kind == kindImage && len(v.Data) <= maxImage }

// IsEditable reports whether a text field can hold the value without changing it. A collection is
// edited as JSON. A paged one is not editable, because its root record is binary. Browsers convert all
// line breaks to one form, so a value with several forms is not editable either.
func (v *value) IsEditable() bool {
	if len(v.Data) > maxText || !v.IsText() && (v.Table == nil || !isText(v.Data)) {
		return false
	}
	returns := bytes.Count(v.Data, []byte("\r"))
	return returns == 0 || returns == bytes.Count(v.Data, []byte("\n")) &&
		returns == bytes.Count(v.Data, []byte("\r\n"))
}

// Note explains why the value is shown only in part or cannot be edited. It is usually empty.
func (v *value) Note() string {
	switch {
	case v.Table != nil, v.IsImage(), v.IsEditable():
		return ""
	case v.IsText() && len(v.Data) <= maxText:
		return "This text mixes different line endings, which a browser cannot preserve, so it cannot be edited here."
	case v.IsText():
		return "This text is too large to edit here, and only its beginning is shown. Download it to see the rest."
	case len(v.Data) > previewBytes:
		return fmt.Sprintf("Only the first %s bytes are shown. Download the value to see the rest.",
			formatCount(previewBytes))
	}
	return ""
}

// Text returns the value as text, or its beginning if it is large.
func (v *value) Text() string {
	if len(v.Data) > maxText {
		return strings.ToValidUTF8(string(v.Data[:previewBytes]), "")
	}
	return string(v.Data)
}

// Hex returns a hex dump of the beginning of the value.
func (v *value) Hex() string { return hex.Dump(v.Data[:min(len(v.Data), previewBytes)]) }

// Size returns the size of the value in bytes.
func (v *value) Size() int64 {
	if v.Table != nil {
		return v.Table.size
	}
	return int64(len(v.Data))
}

// FormattedJSON returns the value indented and highlighted, or nil if it is not JSON or is too
// large or too deeply nested.
func (v *value) FormattedJSON() []span {
	if v.Kind != kindJSON || len(v.Data) > maxText {
		return nil
	}
	indented, err := indentJSON(string(v.Data))
	if err != nil {
		return nil
	}
	return highlightJSON(indented)
}

// Excerpt describes the value in one short line.
func (v *value) Excerpt() string {
	switch {
	case v.Table != nil:
		return v.Table.Summary()
	case v.Kind == kindImage:
		return v.ContentType
	case !v.IsText() && len(v.Data) > excerptBytes:
		return fmt.Sprintf("% x …", v.Data[:excerptBytes])
	case !v.IsText():
		return fmt.Sprintf("% x", v.Data)
	}
	text := v.Data[:min(len(v.Data), excerptRunes*utf8.UTFMax)]
	line := []rune(strings.Join(strings.Fields(strings.ToValidUTF8(string(text), "")), " "))
	if len(text) == len(v.Data) && len(line) <= excerptRunes {
		return string(line)
	}
	return string(line[:min(len(line), excerptRunes)]) + "…"
}
