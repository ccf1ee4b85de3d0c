package textfile

import (
	"bytes"
	"encoding/binary"
	"iter"
	"unicode/utf16"
)

// Lines yields the non-empty lines of text, trimmed, with their 1-based line numbers.
func Lines(text []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		number := 0
		for line := range bytes.Lines(Normalize(text)) {
			number++
			if line = bytes.TrimSpace(line); len(line) > 0 && !yield(number, line) {
				return
			}
		}
	}
}

// Normalize returns text in UTF-8, without byte-order marks, and with trimmed lines that end with
// "\n". The lines keep their numbers.
func Normalize(text []byte) []byte {
	// Concatenated files also have byte-order marks in the middle.
	text = bytes.ReplaceAll(decodeUTF16(text), []byte("\uFEFF"), nil)
	text = bytes.TrimRight(text, "\x1a") // the DOS copy command appends Ctrl-Z
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	var clean []byte
	for line := range bytes.Lines(text) {
		clean = append(clean, bytes.TrimSpace(line)...)
		clean = append(clean, '\n')
	}
	return clean
}

// Unquote removes a matching pair of quotes around text, if there is one. Values in env files are
// often quoted, and some tools pass the quotes on.
func Unquote(text string) string {
	if n := len(text); n > 1 && (text[0] == '"' || text[0] == '\'') && text[n-1] == text[0] {
		return text[1 : n-1]
	}
	return text
}

// decodeUTF16 converts text to UTF-8. All of text, or a suffix of it, may be UTF-16.
func decodeUTF16(text []byte) []byte {
	narrow, wide, order := splitUTF16(text)
	if order == nil {
		return text
	}
	units := make([]uint16, 0, len(wide)/2+1)
	for ; len(wide) > 1; wide = wide[2:] {
		units = append(units, order.Uint16(wide))
	}
	if len(wide) > 0 { // an incomplete code unit
		units = append(units, 0xFFFD)
	}
	return append(bytes.Clone(narrow), string(utf16.Decode(units))...)
}

// splitUTF16 splits text into a UTF-8 prefix and a UTF-16 suffix, such as PowerShell's >> appends
// to any file. The suffix either starts with a byte-order mark, or has a zero byte on the same side
// of every code unit. order is nil if there is no such suffix.
func splitUTF16(text []byte) (narrow, wide []byte, order binary.ByteOrder) {
	littleMark := []byte{0xFF, 0xFE}
	zero := bytes.IndexByte(text, 0)
	switch {
	case bytes.HasPrefix(text, littleMark):
		return nil, text, binary.LittleEndian
	case bytes.HasPrefix(text, []byte{0xFE, 0xFF}), zero == 0 && isPadded(text[1:], text):
		return nil, text, binary.BigEndian
	case zero > 0 && isPadded(text[zero-1:], text[zero:]):
		return bytes.TrimSuffix(text[:zero-1], littleMark), text[zero-1:], binary.LittleEndian
	}
	return text, nil, nil
}

// isPadded reports whether the bytes at even offsets are all non-zero in letters and all zero in
// zeros. The arguments are views of the same text, one byte apart.
func isPadded(letters, zeros []byte) bool {
	for i := 0; i < max(len(letters), len(zeros)); i += 2 {
		if i >= len(letters) || i >= len(zeros) || letters[i] == 0 || zeros[i] != 0 {
			return false
		}
	}
	return true
}

// ToUTF8 converts text to UTF-8, and removes byte-order marks at the start of lines and Ctrl-Z at
// the end. Unlike [Normalize], it changes nothing else, so it is safe for JSON.
func ToUTF8(text []byte) []byte {
	text = bytes.TrimPrefix(bytes.TrimRight(decodeUTF16(text), "\x1a"), []byte("\uFEFF"))
	return bytes.ReplaceAll(text, []byte("\n\uFEFF"), []byte("\n"))
}
