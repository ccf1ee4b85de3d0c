package wire

import (
	"bytes"
	"encoding/json"
	"strings"
	"time"
)

const (
	// PeerPath is the prefix of the paths for requests between nodes.
	PeerPath = "/-/peer/"
	// PeerIdleTime is how long a connection between nodes may be idle.
	PeerIdleTime = 2 * time.Minute
	// MaxHeader is the maximum size of the headers of a request or response, in bytes. The longest
	// key and all headers that a node interprets need less than 2 KiB.
	MaxHeader = 32 << 10
)

// EncodeLine returns v as one line of JSON.
func EncodeLine(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(err) // all values encoded here are structs of plain fields
	}
	return b.Bytes()
}

// IsPrintable reports whether s consists of printable ASCII characters, including spaces.
func IsPrintable(s string) bool {
	return !strings.ContainsFunc(s, func(c rune) bool { return c < ' ' || c > '~' })
}
