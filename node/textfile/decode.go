package textfile

import (
	"bytes"
	"fmt"
	"regexp"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// EncodingError is the error for a file that is not text in a single encoding. It never includes
// the file's content.
type EncodingError struct {
	Line    int
	Problem string
}

// Error returns the line and the problem. The caller adds the name of the file.
func (e *EncodingError) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Problem) }

const (
	hasNUL = "unexpected NUL byte: the file mixes encodings, is UTF-16 without a byte-order mark, or is not text; " +
		"save the whole file as UTF-8"
	notUTF16 = "invalid UTF-16: the file mixes encodings or is corrupt; save the whole file as UTF-8"
)

// misdecoded matches text of another encoding that was decoded as UTF-16. The decoder cannot report
// it, because almost any two bytes are a valid character.
var misdecoded = regexp.MustCompile(
	`(?m:^)[^\x00-\x7F]+\z` + // appended text; no supported format has a last line without ASCII
		`|[\x{2020}-\x{7E7E}]{2}[\x{0A0D}-\x{0A7E}]` + // five ASCII bytes and LF, in little-endian order
		`|\x{2D2D}{2}` + // the dashes of a PEM block
		`|\x{FFFE}`) // the mark of the other byte order

// Decode converts a file to UTF-8 if it starts with the byte-order mark of UTF-16. It removes marks
// at the start of lines and Ctrl-Z at the end, which result from concatenating files. It changes
// nothing else, and does not validate UTF-8. The error is an [*EncodingError].
func Decode(saved []byte) ([]byte, error) {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), saved) // invalid input becomes U+FFFD
	text = bytes.TrimPrefix(bytes.TrimRight(text, "\x1a"), []byte("\uFEFF"))
	text = bytes.ReplaceAll(text, []byte("\n\uFEFF"), []byte("\n"))
	errorAt := func(offset int, problem string) error {
		return &EncodingError{1 + bytes.Count(text[:offset], []byte("\n")), problem}
	}
	if at := bytes.IndexByte(text, 0); at >= 0 {
		return nil, errorAt(at, hasNUL)
	}
	if bytes.HasPrefix(saved, []byte{0xFF, 0xFE}) || bytes.HasPrefix(saved, []byte{0xFE, 0xFF}) {
		if at := misdecoded.FindIndex(text); at != nil {
			return nil, errorAt(at[0], notUTF16)
		}
		replacement := []byte("\uFFFD")
		original := bytes.Count(saved, []byte{0xFD, 0xFF}) + bytes.Count(saved, []byte{0xFF, 0xFD})
		if bytes.Count(text, replacement) > original {
			return nil, errorAt(bytes.Index(text, replacement), notUTF16)
		}
	}
	return text, nil
}
