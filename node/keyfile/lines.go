package keyfile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/protocol7/snakes/node/client"
)

const lineExample = `{"key":"a","value":"b"}`

// lineFields are the fields of a line. Key listings also have a name.
var lineFields = append(slices.Clone(entryFields), "name", fieldInDatabase)

// readLines reads one object per key, at the top level or in arrays.
func (p *pass) readLines() error {
	return p.eachDocument(func(v jsonValue) error {
		if !v.isArray() {
			return p.readLine(v)
		}
		if !p.isExplicit && hasOnlyBase64Values(v) {
			p.notes.add(p.lineAt(v.offset), true, "the values look like base64, but are imported unchanged; "+
				"pass --format consul to decode them, or --format json if they are text")
		}
		for _, item := range v.children() {
			if err := p.readLine(item); err != nil {
				return err
			}
		}
		return nil
	})
}

func (p *pass) readLine(v jsonValue) error {
	line := p.lineAt(v.offset)
	fields, err := p.readFields(v, lineExample, lineFields...)
	if err != nil {
		return err
	}
	if err := p.requireStrings(fields, fieldKey, fieldBase64); err != nil {
		return err
	}
	if fields[fieldKey].isNull() {
		return errorAt(line, "the field key is missing; expected an object such as %s", lineExample)
	}
	e := Entry{Key: unescapeKey(fields[fieldKey].String())}
	if v.offset == 0 || p.text[v.offset-1] == '\n' {
		e.Spooled = p.spooled[line]
	}
	value := fields[fieldValue]
	encoded := fields[fieldBase64]
	switch {
	case value.isNull() == encoded.isNull():
		return errorAt(line, "key %.80q must have exactly one of value and base64%s", e.Key, p.suggestTree(v))
	case value.isNull():
		e.Value, err = decodeBase64(line, "the field base64", encoded.String())
	case value.isObject() || value.isArray():
		var compact bytes.Buffer
		_ = json.Compact(&compact, value.text) // the text is valid
		e.Value = compact.Bytes()
		e.Type = "application/json"
	default:
		e.Value = []byte(value.String())
	}
	if err == nil {
		err = p.readAttributes(line, &e, func(name string) string { return fields[name].String() })
	}
	if err != nil {
		return err
	}
	if mark := fields[fieldInDatabase]; !mark.isNull() {
		if e.InDatabase, err = strconv.ParseBool(mark.String()); err != nil {
			return errorAt(line, "expected true or false for %s, not %.80q", fieldInDatabase, mark.String())
		}
	}
	if name := fields["name"]; !name.isAbsent() && name.String() != e.Key {
		p.notes.holdNote(line, false, `the field "name" differs from the key and is ignored`)
	}
	return p.emit(line, e)
}

// suggestTree returns a hint if the invalid line v is the whole file, which may then be settings.
func (p *pass) suggestTree(v jsonValue) string {
	if p.isExplicit || len(v.text) != len(bytes.TrimSpace(p.text)) {
		return ""
	}
	return "; if the file contains settings, pass --format tree"
}

// hasOnlyBase64Values reports whether all values in an array are text encoded in base64, as in the
// input for 'consul kv import' that people build with jq.
func hasOnlyBase64Values(array jsonValue) (found bool) {
	isBinary := func(c rune) bool { return c == utf8.RuneError || unicode.IsControl(c) && !unicode.IsSpace(c) }
	for _, item := range array.children() {
		decoded, err := base64.StdEncoding.DecodeString(item.member(fieldValue).String())
		if err != nil || strings.ContainsFunc(string(decoded), isBinary) {
			return false
		}
		found = found || len(decoded) > 0
	}
	return found
}

// unescapeKey returns the name of a key that is URL-encoded as in listings. Any other key is
// returned unchanged.
func unescapeKey(key string) string {
	name := client.DecodeName(key)
	if client.EncodeLongName(name) == key {
		return name
	}
	return key
}

// formatLine returns the line for an entry.
func formatLine(e Entry) (string, error) {
	key := client.EncodeLongName(e.Key)
	content := client.ContentOf(&client.Value{Data: e.Value, ContentType: e.Type})
	line, err := json.Marshal(struct {
		Key        string    `json:"key"`
		KeepSlash  bool      `json:"keep_slash,omitempty"`
		InDatabase bool      `json:"in_database,omitempty"`
		Ends       time.Time `json:"ends,omitzero"`
		client.Content
	}{key, e.needsSlashMark(), e.InDatabase, e.ExpiresAt, content})
	return string(line) + "\n", err
}
