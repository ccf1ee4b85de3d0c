package textfile_test

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/textfile"
)

func TestMixedEncodingsAreRejected(t *testing.T) {
	little := func(text string) string { return wide(binary.LittleEndian, text) }
	big := func(text string) string { return wide(binary.BigEndian, text) }
	const first = "\uFEFFone\r\n"
	for _, row := range []struct {
		name, saved string
		line        int
	}{
		{"UTF-16 appended by PowerShell", "one\n" + little("two\r\n"), 2},
		{"UTF-16 appended by cat", "one\n" + little(first), 2},
		{"UTF-16 without a mark", little("one\n"), 1},
		{"big-endian UTF-16 without a mark", big("one\n"), 1},
		{"UTF-32", "\xff\xfe\x00\x00a\x00\x00\x00", 1},
		{"an even number of bytes appended", little(first) + "two\n", 2},
		{"an odd number of bytes appended", little(first) + "four\n", 2},
		{"UTF-8 appended to big-endian UTF-16", big(first) + "two\n", 2},
		{"UTF-8 appended to an incomplete line", little("\uFEFFone") + "three\n", 1},
		{"an even number of bytes inserted", little(first) + "three\n" + little("two\r\n"), 2},
		{"an odd number of bytes inserted", little(first) + "four\n" + little("two\r\n"), 2},
		{"PEM inserted into big-endian UTF-16", big(first) + "-----END X-----\n" + big(first), 2},
		{"the other byte order inserted", little(first) + big(first) + little(first), 2},
		{"half of a surrogate pair", little(first) + "\x3d\xd8" + little("two\n"), 2},
	} {
		_, err := textfile.Decode([]byte(row.saved))
		invalid, ok := errors.AsType[*textfile.EncodingError](err)
		if !ok || invalid.Line != row.line || !strings.Contains(err.Error(), "mixes encodings") {
			t.Errorf("%s: got %v, want mixed encodings on line %d", row.name, err, row.line)
		}
	}
}

func TestUTF16InAnyScriptIsDecoded(t *testing.T) {
	for _, want := range []string{
		"city,\"北京\n上海\n大学上《书》\"",
		"a=ありがとうございました《あ》\n",
		"a: “ਪੰਜਾਬੀ” …ਪ ₹੧ മലയാളം",
		"a,😀\uFFFD",
		"",
	} {
		for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
			if got, err := textfile.Decode([]byte(wide(order, "\uFEFF"+want))); err != nil || string(got) != want {
				t.Errorf("%v: got %q, %v, want %q", order, got, err, want)
			}
		}
	}
}

// FuzzMixedEncodings checks that a line of ASCII is rejected next to UTF-16, in either order.
func FuzzMixedEncodings(f *testing.F) {
	f.Add("one", "two")
	f.Add("key,value", "ab,1")
	f.Fuzz(func(t *testing.T, first, ascii string) {
		if strings.ContainsFunc(ascii, func(c rune) bool { return c < ' ' || c > '~' }) {
			return
		}
		inUTF16 := wide(binary.LittleEndian, "\uFEFF"+first+"\r\n")
		for _, saved := range []string{inUTF16 + ascii + "\n", ascii + "\n" + inUTF16} {
			if got, err := textfile.Decode([]byte(saved)); err == nil {
				t.Errorf("%q became %q", saved, got)
			}
		}
	})
}
