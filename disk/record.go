package disk

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// A record file is one line of text followed by the value as it is:
//
//	snakes1 5e1f0c3a key=foo version=18a….0.9f….7 length=10 crc32c=9ac01b22 deleted=false type="text/plain"
//
// If the value expires, ends=1798761600000 comes before the type. The second word is the CRC32C of
// the rest of the line; crc32c is that of the value. There are two checksums so that Open can trust
// the line without reading the value.
const recordMark = "snakes1"

// maxContentType is the maximal length of a content type in bytes. maxHeader is more than the
// maximal length of a header line: quoting turns one byte into four at most.
const (
	maxContentType = 8 << 10
	maxHeader      = 4*maxContentType + 1<<10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrBadContent is wrapped by all errors about file content that this package cannot have written.
var ErrBadContent = errors.New("invalid file content")

// header is the first line of a record file.
type header struct {
	key         string
	meta        replication.Meta
	contentType string
	sum         uint32
}

// validateRecord returns an error if r cannot be stored.
func validateRecord(r *replication.Record) error {
	if len(r.ContentType) > maxContentType {
		return fmt.Errorf("key %s: content type of %d bytes, want at most %d",
			r.Key, len(r.ContentType), maxContentType)
	}
	return r.Valid()
}

// typicalHeaderBytes is the maximal length of most header lines without key and content type.
const typicalHeaderBytes = 150

// appendRecord appends the content of r's file to b.
func appendRecord(b []byte, r replication.Record) []byte {
	b = slices.Grow(b, typicalHeaderBytes+len(r.Key)+len(r.ContentType)+len(r.Value))
	return append(appendHeader(b, &r), r.Value...)
}

// appendHeader appends the header line of r's file and a newline to b.
func appendHeader(b []byte, r *replication.Record) []byte {
	return header{r.Key, r.Meta(), r.ContentType, crc32.Checksum(r.Value, castagnoli)}.appendTo(b)
}

// appendTo appends the header line and a newline to b.
func (h header) appendTo(b []byte) []byte {
	sumAt := len(b) + len(recordMark) + 1
	b = append(append(b, recordMark...), " 01234567 "...)
	b = append(append(b, "key="...), h.key...)
	b, _ = h.meta.Version.AppendText(append(b, " version="...)) // never returns an error
	b = strconv.AppendInt(append(b, " length="...), h.meta.Size, 10)
	b = appendHex(append(b, " crc32c="...), h.sum)
	b = strconv.AppendBool(append(b, " deleted="...), h.meta.Deleted)
	if h.meta.Ends != 0 {
		b = strconv.AppendInt(append(b, " ends="...), h.meta.Ends, 10)
	}
	b = appendQuoted(append(b, " type="...), h.contentType)
	appendHex(b[:sumAt], crc32.Checksum(b[sumAt+9:], castagnoli))
	return append(b, '\n')
}

// appendQuoted is strconv.AppendQuote, but faster for text that needs no escapes.
func appendQuoted(b []byte, text string) []byte {
	for _, c := range []byte(text) {
		if c < ' ' || c > '~' || c == '"' || c == '\\' {
			return strconv.AppendQuote(b, text)
		}
	}
	return append(append(append(b, '"'), text...), '"')
}

// appendHex appends n as eight hexadecimal digits.
func appendHex(b []byte, n uint32) []byte {
	return hex.AppendEncode(b, binary.BigEndian.AppendUint32(nil, n))
}

// headerBuffers has buffers for header lines that are only compared.
var headerBuffers = sync.Pool{New: func() any { return new([256]byte) }}

// parseHeader parses a header line without its newline. It accepts exactly what appendTo writes.
func parseHeader(line []byte) (header, error) {
	rest := string(line)
	next := func(name string) string { // returns what follows name in the next word
		word, more, _ := strings.Cut(rest, " ")
		rest = more
		return strings.TrimPrefix(word, name)
	}
	next(recordMark)
	next("") // the checksum
	h := header{key: next("key=")}
	var errs [6]error
	h.meta.Version, errs[0] = version.Parse(next("version="))
	h.meta.Size, errs[1] = strconv.ParseInt(next("length="), 10, 64)
	sum, err := strconv.ParseUint(next("crc32c="), 16, 32)
	h.sum = uint32(sum)
	errs[2] = err
	h.meta.Deleted, errs[3] = strconv.ParseBool(next("deleted="))
	if strings.HasPrefix(rest, "ends=") {
		h.meta.Ends, errs[4] = strconv.ParseInt(next("ends="), 10, 64)
	}
	h.contentType, errs[5] = strconv.Unquote(strings.TrimPrefix(rest, "type=")) // it may contain spaces
	if err := errors.Join(errs[:]...); err != nil {
		return header{}, fmt.Errorf("%w: malformed header %.80q", ErrBadContent, line)
	}
	// Encoding the header again verifies the rest: the first word, the field names, the checksum,
	// and the canonical form.
	buffer := headerBuffers.Get().(*[256]byte) // sufficient for most
	defer headerBuffers.Put(buffer)
	if again := h.appendTo(buffer[:0]); !bytes.Equal(again[:len(again)-1], line) {
		return header{}, fmt.Errorf("%w: header is malformed or has a wrong checksum", ErrBadContent)
	}
	r := replication.Record{
		Key: h.key, Version: h.meta.Version, Deleted: h.meta.Deleted,
		ContentType: h.contentType, Ends: h.meta.Ends,
	}
	if err := cmp.Or(validateRecord(&r), h.meta.Valid()); err != nil {
		return header{}, fmt.Errorf("%w: header describes an invalid record", ErrBadContent)
	}
	return h, nil
}

// parseRecord parses the content of a record file and verifies all of it. The value of the record
// is a slice of data.
func parseRecord(data []byte) (replication.Record, error) {
	line, value, found := bytes.Cut(data, []byte("\n"))
	if !found {
		return replication.Record{}, fmt.Errorf("%w: missing header", ErrBadContent)
	}
	h, err := parseHeader(line)
	if err != nil {
		return replication.Record{}, err
	}
	if int64(len(value)) != h.meta.Size {
		return replication.Record{}, fmt.Errorf("%w: value has %d bytes, want %d",
			ErrBadContent, len(value), h.meta.Size)
	}
	if got := crc32.Checksum(value, castagnoli); got != h.sum {
		return replication.Record{}, fmt.Errorf("%w: value checksum %08x, want %08x", ErrBadContent, got, h.sum)
	}
	return replication.Record{
		Key: h.key, Version: h.meta.Version, Deleted: h.meta.Deleted,
		ContentType: h.contentType, Value: value[:len(value):len(value)], Ends: h.meta.Ends,
	}, nil
}

// wrapPayload returns the content of a small file: a line of text with its kind, which is one word,
// and a checksum, followed by payload.
func wrapPayload(kind string, payload []byte) []byte {
	head := fmt.Appendf(nil, "%s %d\n", kind, len(payload))
	sum := crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, payload)
	return append(fmt.Appendf(nil, "%s %08x %s", recordMark, sum, head), payload...)
}

// unwrapPayload verifies the output of wrapPayload and returns the payload, a slice of data.
func unwrapPayload(kind string, data []byte) ([]byte, error) {
	_, payload, found := bytes.Cut(data, []byte("\n"))
	if !found || !bytes.Equal(wrapPayload(kind, payload), data) {
		return nil, fmt.Errorf("%w: %s file is corrupt", ErrBadContent, kind)
	}
	return payload, nil
}
