package marker

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/protocol7/snakes/replication/seen"
)

const (
	// Beginning is the marker of a client that has received nothing yet.
	Beginning = "0"
	// MaxLength is the maximum length of a marker. Together with the header name, it fits in the 8
	// KiB that nginx and other proxies allow for a header line.
	MaxLength = 8000
	// foldedPrefix starts the folded form. The whole form never contains a dot. "3." is reserved
	// for clusters in which no node has all keys.
	foldedPrefix = "2."
)

// ErrInvalid is returned by Parse for a malformed or truncated marker.
var ErrInvalid = errors.New("not a marker")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Marker is a parsed marker, which represents the writes that were delivered to a client. It is
// safe for concurrent use.
type Marker struct {
	// unsettled and fold are the two parts of the folded form. Each origin is in one of them.
	unsettled *seen.Set
	fold      *foldedSet
	// delivered is the complete set. For the folded form, it is nil until it has been recovered.
	delivered atomic.Pointer[seen.Set]
}

func newMarker(delivered *seen.Set) *Marker {
	m := new(Marker)
	m.delivered.Store(delivered)
	return m
}

// Parse parses a marker. A marker in the format of a future release is treated as Beginning, so
// that the client receives everything again.
func Parse(text string) (*Marker, error) {
	if text == Beginning || isFutureFormat(text) {
		return newMarker(new(seen.Set)), nil
	}
	text, isFolded := strings.CutPrefix(text, foldedPrefix)
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) <= 4 || binary.BigEndian.Uint32(b) != crc32.Checksum(b[4:], castagnoli) {
		return nil, ErrInvalid
	}
	var f *foldedSet
	b = b[4:]
	if isFolded {
		f, b = decodeFold(b)
		if f == nil {
			return nil, ErrInvalid
		}
	}
	set, rest, err := seen.Decode(b)
	if err != nil || len(rest) > 0 {
		return nil, ErrInvalid
	}
	if isFolded {
		return &Marker{unsettled: set, fold: f}, nil
	}
	return newMarker(set), nil
}

// isFutureFormat reports whether text starts with a number above 2 and a dot.
func isFutureFormat(text string) bool {
	form, _, found := strings.Cut(text, ".")
	number, err := strconv.ParseUint(form, 10, 32)
	return found && err == nil && number > 2
}

// Delivered returns the set of delivered writes. known is this node's seen set. Delivered returns nil if a
// folded marker cannot be decoded, because the node has not seen all delivered writes yet or too
// many origins have written since. The result is shared and must not be modified, and known must
// not be modified during the call.
func (m *Marker) Delivered(known *seen.Set) *seen.Set {
	delivered := m.delivered.Load()
	if delivered == nil {
		delivered = m.fold.recoverSeen(known, m.unsettled)
		if delivered != nil {
			m.delivered.Store(delivered)
		}
	}
	return delivered
}

// formatWhole returns the whole form, which is a CRC-32C followed by the set, in base64.
func formatWhole(delivered *seen.Set) string {
	b, _ := delivered.AppendBinary(make([]byte, 4)) // the error is always nil
	return encodeText(b)
}

// formatFolded returns the folded form. unsettled must be a subset of delivered, and is included in
// full.
func formatFolded(delivered, unsettled *seen.Set) string {
	b := foldSeen(delivered, unsettled).appendTo(make([]byte, 4))
	b, _ = unsettled.AppendBinary(b) // the error is always nil
	return foldedPrefix + encodeText(b)
}

// encodeText stores the checksum of b[4:] in the first four bytes of b, and returns b in base64.
func encodeText(b []byte) string {
	binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
	return base64.RawURLEncoding.EncodeToString(b)
}
