package client

import "unicode/utf8"

// Content is the JSON representation of a value in requests and responses. Readable text and
// Base64-encoded binary data use separate fields. The zero Content means that there is no value.
type Content struct {
	Type   string  `json:"type,omitempty"`
	Text   *string `json:"value,omitempty"`
	Base64 []byte  `json:"base64,omitempty"`
}

// ContentOf returns the JSON representation of v, or the zero Content if v is nil. The result may
// share memory with v.Data.
func ContentOf(v *Value) Content {
	switch {
	case v == nil:
		return Content{}
	case !isCompactText(v.Data):
		return Content{Type: v.ContentType, Base64: v.Data}
	}
	return Content{Type: v.ContentType, Text: new(string(v.Data))}
}

// isCompactText reports whether data is valid UTF-8 that JSON escaping at most doubles in size.
// Short escapes take two bytes, and other control characters take six.
func isCompactText(data []byte) bool {
	added := 0
	for _, c := range data {
		added += int(escapeBytes[c])
	}
	return added <= len(data) && utf8.Valid(data)
}

// escapeBytes has the number of bytes that JSON escaping adds to each byte. A table is several times faster than
// comparisons.
var escapeBytes = func() (table [256]byte) {
	for c := range ' ' {
		table[c] = 5
	}
	for _, c := range "\"\\\b\t\n\f\r" {
		table[c] = 1
	}
	return table
}()

// Value returns the value, or nil if there is none.
func (c Content) Value() *Value {
	switch {
	case c.Text != nil:
		return &Value{Data: []byte(*c.Text), ContentType: c.Type}
	case c.Base64 != nil:
		return &Value{Data: c.Base64, ContentType: c.Type}
	}
	return nil
}
