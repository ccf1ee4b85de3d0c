package api

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json/jsontext"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/replication/version"
)

// These functions append the JSON fields of listed keys, watch events and batch results. They write what encoding/json
// does, whose reflection would dominate the time for many keys.

// appendKey starts an object with the field key. A valid key has no characters that JSON has to escape.
func appendKey(b []byte, key string) []byte {
	return append(append(append(b, `{"key":"`...), key...), '"')
}

func appendName(b []byte, key string) []byte { return appendField(b, `,"name":`, nameOf(key)) }

func appendETag(b []byte, v version.Version) []byte {
	b, _ = v.AppendText(append(b, `,"etag":"\"`...)) // the error is always nil
	return append(b, `\""`...)
}

// appendValue appends the fields of client.ContentOf(v).
func appendValue(b []byte, v *client.Value) []byte {
	if v == nil {
		return b
	}
	b = appendField(b, `,"type":`, v.ContentType)
	if isPlainText(v.Data) {
		return append(append(append(b, `,"value":"`...), v.Data...), '"')
	}
	if c := client.ContentOf(v); c.Text != nil {
		return appendField(b, `,"value":`, *c.Text)
	}
	return append(base64.StdEncoding.AppendEncode(append(b, `,"base64":"`...), v.Data), '"')
}

// appendField appends the start of a field and its text, unless that is empty.
func appendField(b []byte, start, text string) []byte {
	if text == "" {
		return b
	}
	return appendString(append(b, start...), text)
}

func appendString(b []byte, text string) []byte {
	if strings.Contains(text, "\u2028") || strings.Contains(text, "\u2029") { // some clients split lines at these
		return append(b, bytes.TrimSpace(wire.EncodeLine(text))...)
	}
	b, _ = jsontext.AppendQuote(b, text) // the error reports that it has replaced invalid UTF-8
	return b
}

// isPlainText reports whether data is ASCII that JSON does not escape. It tests eight bytes at a time. A subtraction
// sets the high bit of a byte that is below the subtrahend.
func isPlainText(data []byte) bool {
	const ones = 0x0101010101010101
	for ; len(data) >= 8; data = data[8:] {
		w := binary.LittleEndian.Uint64(data)
		if (w|(w-' '*ones)|((w^'"'*ones)-ones)|((w^'\\'*ones)-ones))&(0x80*ones) != 0 {
			return false
		}
	}
	for _, c := range data {
		if c < ' ' || c >= 0x80 || c == '"' || c == '\\' {
			return false
		}
	}
	return true
}
