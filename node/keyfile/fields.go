package keyfile

import (
	"encoding/base64"
	"errors"
	"mime"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// The fields of the format Lines, which are also the columns of a table.
const (
	fieldKey       = "key"
	fieldValue     = "value"
	fieldBase64    = "base64"
	fieldType      = "type"
	fieldEnds      = "ends"
	fieldTTL       = "ttl"
	fieldKeepSlash = "keep_slash"
	// fieldInDatabase exists only in the format Lines.
	fieldInDatabase = "in_database"
)

var entryFields = []string{fieldKey, fieldValue, fieldBase64, fieldType, fieldEnds, fieldTTL, fieldKeepSlash}

// readAttributes sets the optional attributes of an entry. field returns the text of a field, or
// "".
func (p *pass) readAttributes(line int, e *Entry, field func(name string) string) (err error) {
	if contentType := field(fieldType); isMediaType(contentType) {
		e.Type = contentType
	} else if contentType != "" {
		p.notes.hold(line, "the type %.80q is not a content type such as text/plain, and is ignored", contentType)
	}
	if text := field(fieldEnds); text != "" {
		e.ExpiresAt, err = parseTime(text)
		if err != nil {
			return errorAt(line, "expected a time such as 2030-01-02T15:04:05Z for ends, not %.80q", text)
		}
	}
	// Redis reports the TTL -1 for a key that does not expire.
	if text := field(fieldTTL); text != "" && text != "-1" && !strings.EqualFold(text, "none") {
		if seconds, err := strconv.ParseFloat(text, 64); err == nil && strings.ContainsAny(text, "eE") {
			text = strconv.FormatFloat(seconds, 'f', -1, 64) // a spreadsheet may write 3600 as 3.6E+03
		}
		e.TTL, err = client.ParseTTL(text)
		if err != nil {
			return errorAt(line, "the ttl %.80q %v; leave it empty for a key that does not expire", text, err)
		}
	}
	if e.TTL != 0 && !e.ExpiresAt.IsZero() {
		return errorAt(line, "key %.80q has both ttl and ends; expected only one", e.Key)
	}
	if text := field(fieldKeepSlash); text != "" {
		e.KeepSlash, err = strconv.ParseBool(text)
		if err != nil {
			return errorAt(line, "expected true or false for keep_slash, not %.80q", text)
		}
	}
	return nil
}

// isMediaType reports whether text has the form type/subtype. Nodes are lenient about parameters.
func isMediaType(text string) bool {
	mediaType, _, err := mime.ParseMediaType(text)
	return (err == nil || errors.Is(err, mime.ErrInvalidMediaParameter)) && strings.Contains(mediaType, "/")
}

// parseTime parses RFC 3339, also with a space before the time or an offset such as +0100, as databases and
// spreadsheets write it.
func parseTime(text string) (time.Time, error) {
	text = strings.Replace(text, " ", "T", 1)
	if t, err := time.Parse("2006-01-02T15:04:05Z0700", text); err == nil {
		return t, nil
	}
	return time.Parse(time.RFC3339, text)
}

// decodeBase64 decodes a field. what names the field for the error.
func decodeBase64(line int, what, text string) ([]byte, error) {
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, errorAt(line, "expected base64 for %s: %v", what, err)
	}
	return data, nil
}
