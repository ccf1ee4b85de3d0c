package collection

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"math"
	"math/bits"
	"unicode/utf8"
)

// binaryPrefix starts a string that is stored in Base64.
const binaryPrefix = "base64:"

// escapes holds the JSON escape sequence of each byte that needs one.
var escapes = func() (table [256]string) {
	const hex = "0123456789abcdef"
	for c := range byte(' ') {
		table[c] = `\u00` + string([]byte{hex[c>>4], hex[c&15]})
	}
	table['"'] = `\"`
	table['\\'] = `\\`
	table['\n'] = `\n`
	table['\r'] = `\r`
	table['\t'] = `\t`
	return table
}()

// isPlain holds the ASCII characters that need no escape sequence.
var isPlain = func() (table [256]bool) {
	for c := range utf8.RuneSelf {
		table[c] = escapes[c] == ""
	}
	return table
}()

// plainLength returns the length of the longest prefix of text that consists of plain characters.
func plainLength(text []byte) (n int) {
	// Test eight bytes at a time. Subtracting sets the high bit of the first byte that is a control
	// character or that the XOR has made zero. Non-ASCII bytes already have that bit set.
	const (
		ones     = 0x0101010101010101
		highBits = 0x8080808080808080
	)
	for ; n+8 <= len(text); n += 8 {
		w := binary.LittleEndian.Uint64(text[n:])
		control := w - ones*' '
		quote := (w ^ ones*'"') - ones
		backslash := (w ^ ones*'\\') - ones
		special := (w | control | quote | backslash) & highBits
		if special != 0 {
			return n + bits.TrailingZeros64(special)/8
		}
	}
	for n < len(text) && isPlain[text[n]] {
		n++
	}
	return n
}

// Encode returns the JSON of a collection of type t, which must not be String. The members are
// written in the given order. Except in a list, their names should be distinct.
func Encode(t Type, members []Member) []byte {
	const (
		punctuation  = len(`"",`)
		typicalScore = 14
	)
	size := 2
	for i := range members {
		size += len(members[i].Name) + punctuation
		switch t {
		case Hash:
			size += len(members[i].Value) + punctuation
		case SortedSet:
			size += typicalScore
		}
	}
	opening, closing := t.brackets()
	out := append(make([]byte, 0, size), opening)
	for i := range members {
		if i > 0 {
			out = append(out, ',')
		}
		out = appendJSONMember(out, t, &members[i])
	}
	return append(out, closing)
}

func appendJSONMember(out []byte, t Type, m *Member) []byte {
	switch t {
	case Hash:
		return appendString(append(appendString(out, m.Name), ':'), m.Value)
	case SortedSet:
		return appendJSONScore(append(appendString(out, m.Name), ':'), m.Score)
	case Stream:
		return appendJSONEntry(out, m)
	}
	return appendString(out, m.Name)
}

// Size returns how many bytes the members take in the JSON of a collection. The JSON of a
// collection that is not empty is one byte longer than the size of all its members.
func Size(t Type, members ...Member) (size int64) {
	var buffer [32]byte
	for i := range members {
		n, _ := measure(members[i].Name)
		switch t {
		case Hash:
			value, _ := measure(members[i].Value)
			n += len(`:""`) + value
		case SortedSet:
			n += len(":") + len(appendJSONScore(buffer[:0], members[i].Score))
		}
		size += int64(n + len(`"",`))
	}
	return size
}

// appendJSONScore quotes an infinite score, because JSON has no such number.
func appendJSONScore(out []byte, score float64) []byte {
	if math.IsInf(score, 0) {
		return append(AppendScore(append(out, '"'), score), '"')
	}
	return AppendScore(out, score)
}

// measure returns the encoded length of text without the quotes, and whether it is stored in
// Base64.
func measure(text []byte) (length int, isBinary bool) {
	length = len(text)
	rest := text[plainLength(text):]
	for _, c := range rest {
		length += max(len(escapes[c])-1, 0)
	}
	if length > 2*len(text) || bytes.HasPrefix(text, []byte(binaryPrefix)) || len(rest) > 0 && !utf8.Valid(rest) {
		return len(binaryPrefix) + base64.StdEncoding.EncodedLen(len(text)), true
	}
	return length, false
}

func appendString(out, text []byte) []byte {
	out = append(out, '"')
	length, isBinary := measure(text)
	switch {
	case isBinary:
		out = base64.StdEncoding.AppendEncode(append(out, binaryPrefix...), text)
	case length == len(text):
		out = append(out, text...)
	default:
		for _, c := range text {
			if escapes[c] == "" {
				out = append(out, c)
			} else {
				out = append(out, escapes[c]...)
			}
		}
	}
	return append(out, '"')
}
