package page

import (
	"bytes"
	"encoding/json"
	"errors"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/protocol7/snakes/node/api"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
)

const (
	// maxText and maxImage are the sizes in bytes of the largest values that the page shows. Others
	// can be downloaded.
	maxText  = 64 << 10
	maxImage = 4 << 20
	// maxDepth is the largest depth of JSON that is shown with indents. They grow with its square.
	maxDepth = 64
)

// imageTypes are the types of images that cannot run code. SVG can, and counts as text.
var imageTypes = []string{"image/png", "image/jpeg", "image/gif", "image/webp", "image/avif", "image/bmp", "image/x-icon", "image/vnd.microsoft.icon"}

// value is the value of a key. It is untrusted.
type value struct {
	client.Value
	ETag          string
	Written, Ends time.Time // Ends is zero if the value does not expire
}

// newValue returns the value with this data and the headers of response.
func newValue(response *web.SubResponse, data []byte, contentType string) *value {
	at := func(name string) time.Time {
		t, _ := http.ParseTime(response.Header().Get(name)) // zero if there is none
		return t
	}
	return &value{client.Value{Data: data, ContentType: contentType}, response.Header().Get("Etag"), at("Last-Modified"), at("Expires")}
}

// IsText reports whether the value can be shown and edited as text. Text fields keep neither
// control characters nor line ends of different kinds.
func (v *value) IsText() bool {
	if len(v.Data) > maxText || !utf8.Valid(v.Data) || v.hasImageType() {
		return false
	}
	returns := bytes.Count(v.Data, []byte("\r"))
	if returns > 0 && (returns != bytes.Count(v.Data, []byte("\n")) || returns != bytes.Count(v.Data, []byte("\r\n"))) {
		return false
	}
	return !bytes.ContainsFunc(v.Data, func(c rune) bool { return unicode.IsControl(c) && !strings.ContainsRune("\t\r\n", c) })
}

// IsImage reports whether the value is shown as an image.
func (v *value) IsImage() bool { return v.hasImageType() && len(v.Data) <= maxImage }

func (v *value) hasImageType() bool { return isImageType(v.ContentType) }

// isImageType reports whether contentType, which may have parameters, is one of imageTypes.
func isImageType(contentType string) bool {
	name, _, _ := strings.Cut(contentType, ";")
	return slices.Contains(imageTypes, strings.ToLower(strings.TrimSpace(name)))
}

// HiddenReason returns why the value is shown neither as text nor as an image.
func (v *value) HiddenReason() string {
	if len(v.Data) > maxText {
		return "This value is too large to display. Download it instead."
	}
	return "This value contains bytes that a text field cannot preserve. Download it instead."
}

// Text returns the value as text.
func (v *value) Text() string { return string(v.Data) }

// Size returns the size of the value in bytes.
func (v *value) Size() int64 { return int64(len(v.Data)) }

// IndentedJSON returns the value with indents, or "" if it is not JSON or has them already.
func (v *value) IndentedJSON() string {
	text := bytes.TrimSpace(v.Data)
	if len(text) == 0 || !bytes.ContainsAny(text[:1], "{[") || !json.Valid(text) || jsonDepth(text) > maxDepth {
		return ""
	}
	var b bytes.Buffer
	if json.Indent(&b, text, "", "  ") != nil || bytes.Equal(b.Bytes(), text) {
		return ""
	}
	return b.String()
}

// jsonDepth returns how deeply valid JSON is nested.
func jsonDepth(text []byte) (deepest int) {
	depth := 0
	for decoder := json.NewDecoder(bytes.NewReader(text)); ; {
		token, err := decoder.Token()
		if err != nil {
			return deepest
		}
		switch token {
		case json.Delim('{'), json.Delim('['):
			depth++
			deepest = max(deepest, depth)
		case json.Delim('}'), json.Delim(']'):
			depth--
		}
	}
}

// parseKeyQuery returns the key in the query of r, and the ETag if it has one.
func parseKeyQuery(r *http.Request) (key, etag string, err error) {
	parameters, err := web.ParseQuery(r, "key", "etag")
	if err == nil {
		key, err = api.ParseKey(parameters["key"])
	}
	return key, parameters["etag"], err
}

// readKeyForm returns the form in r and the key in it. limit is the size of the largest form in
// bytes.
func (p *Page) readKeyForm(w *web.Response, r *http.Request, limit int64) (fields url.Values, key string, err error) {
	if fields, err = p.api.ReadForm(w, r, limit); err == nil {
		key, err = api.ParseKey(fields.Get("key"))
	}
	return fields, key, err
}

// readValue returns the value of key, or nil if it has none.
func (p *Page) readValue(w *web.Response, r *http.Request, key string) (*value, error) {
	response := p.api.SendSubRequest(w, r, http.MethodGet, "/"+key, make(http.Header), nil)
	defer response.Close()
	if errors.Is(response.Err, replication.ErrNotFound) {
		return nil, nil
	}
	if response.Err != nil {
		return nil, response.Err
	}
	return newValue(response, response.Body, response.Header().Get("Content-Type")), nil
}

// serveFile serves a value for image elements and for downloads. The headers keep browsers from
// showing it as a page or running it.
func (p *Page) serveFile(w *web.Response, r *http.Request) error {
	key, _, err := parseKeyQuery(r)
	if err != nil {
		return err
	}
	response := p.api.SendSubRequest(w, r, http.MethodGet, "/"+key, make(http.Header), nil)
	defer response.Close()
	if response.Err != nil {
		return response.Err
	}
	contentType := response.Header().Get("Content-Type")
	if !isImageType(contentType) {
		contentType = "application/octet-stream"
	}
	name, err := url.PathUnescape(key[strings.LastIndexByte(key, '/')+1:])
	if err != nil {
		return err // impossible: ParseKey has checked the key
	}
	h := w.Header()
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	h.Set("Content-Security-Policy", "default-src 'none'; sandbox")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	return w.Send(http.StatusOK, contentType, response.Body)
}
