package client

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"strconv"
)

// keyDecoder decodes listed keys and watch events in half the time that decodeJSON takes with reflection. It handles
// only the fields and types that nodes send. After anything else it reports a failure, and the caller uses
// decodeJSON, which thus still defines what the client accepts. The zero value is ready to use.
type keyDecoder struct {
	in          jsontext.Decoder
	hasFailed   bool
	unquoted    []byte // a buffer for readText
	contentType string // the last one, which the next key usually has too
}

// decodePage decodes a page of keys with their values.
func (d *keyDecoder) decodePage(body []byte) (page Page, ok bool) {
	d.reset(body)
	for d.expect('{'); d.hasMore('}'); {
		switch name := d.readText(); {
		case string(name) == "next":
			page.Next = string(d.readText())
		case string(name) == "keys" && page.Keys == nil:
			page.Keys = make([]Key, 0, min(bytes.Count(body, []byte("{")), MaxPage))
			for d.expect('['); d.hasMore(']'); {
				page.Keys = append(page.Keys, d.readKey())
			}
		case string(name) == "folders" && page.Folders == nil:
			page.Folders = []string{}
			for d.expect('['); d.hasMore(']'); {
				page.Folders = append(page.Folders, string(d.readText()))
			}
		default:
			d.hasFailed = true
		}
	}
	return page, d.isComplete()
}

// decodeChange decodes the data of an event of type Put or Deleted.
func (d *keyDecoder) decodeChange(data []byte) (e Event, ok bool) {
	d.reset(data)
	k := d.readKey()
	return Event{Key: k.Key, ETag: k.ETag, Value: k.Value}, d.isComplete()
}

func (d *keyDecoder) readKey() (k Key) {
	contentType := ""
	for d.expect('{'); d.hasMore('}'); {
		var err error
		switch string(d.readText()) {
		case "key":
			k.Key = string(d.readText())
		case "name":
			d.readText()
		case "long_key":
			k.LongKey = string(d.readText())
		case "etag":
			k.ETag = string(d.readText())
		case "size":
			k.Size, err = strconv.ParseInt(string(d.readValue()), 10, 64)
		case "written":
			err = k.Written.UnmarshalJSON(d.readValue())
		case "ends":
			err = k.Ends.UnmarshalJSON(d.readValue())
		case "type":
			if text := d.readText(); string(text) != d.contentType {
				d.contentType = string(text)
			}
			contentType = d.contentType
		case "value":
			k.Value = &Value{Data: append([]byte{}, d.readText()...)}
		case "base64":
			d.hasFailed = d.hasFailed || k.Value != nil
			k.Value = new(Value)
			k.Value.Data, err = base64.StdEncoding.AppendDecode([]byte{}, d.readText())
		default:
			d.hasFailed = true
		}
		d.hasFailed = d.hasFailed || err != nil
	}
	if k.Value != nil {
		k.Value.ContentType = contentType
	}
	return k
}

func (d *keyDecoder) reset(data []byte) {
	d.in.Reset(bytes.NewBuffer(data), jsontext.AllowDuplicateNames(true))
	d.hasFailed = false
}

// isComplete reports whether all input has been decoded.
func (d *keyDecoder) isComplete() bool {
	return !d.hasFailed && len(bytes.Trim(d.in.UnreadBuffer(), " \t\r\n")) == 0
}

func (d *keyDecoder) expect(kind jsontext.Kind) {
	token, err := d.in.ReadToken()
	d.hasFailed = d.hasFailed || err != nil || token.Kind() != kind
}

// hasMore reports whether an object or array continues, and otherwise reads its end.
func (d *keyDecoder) hasMore(end jsontext.Kind) bool {
	if d.hasFailed || d.in.PeekKind() != end {
		return !d.hasFailed
	}
	d.expect(end)
	return false
}

func (d *keyDecoder) readValue() jsontext.Value {
	value, err := d.in.ReadValue()
	d.hasFailed = d.hasFailed || err != nil
	return value
}

// readText reads a string. The result is valid until the next read.
func (d *keyDecoder) readText() []byte {
	quoted := d.readValue()
	switch {
	case quoted.Kind() != '"':
		d.hasFailed = true
		return nil
	case bytes.IndexByte(quoted, '\\') < 0:
		return quoted[1 : len(quoted)-1]
	}
	d.unquoted, _ = jsontext.AppendUnquote(d.unquoted[:0], quoted) // ReadValue has validated it
	return d.unquoted
}
