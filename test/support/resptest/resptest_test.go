package resptest

import (
	"bufio"
	"strings"
	"testing"
)

func TestReadPreservesTypes(t *testing.T) {
	for text, want := range map[string]string{
		"+OK\r\n":                       `+"OK"`,
		"-ERR no\r\n":                   `-"ERR no"`,
		"$4\r\na\r\nb\r\n":              `$"a\r\nb"`,
		"$0\r\n\r\n":                    `$""`,
		"$-1\r\n":                       `$(null)`,
		"*-1\r\n":                       `*(null)`,
		"*0\r\n":                        `*[]`,
		"%1\r\n:1\r\n~2\r\n_\r\n#t\r\n": `%[:"1" ~[_(null) #"t"]]`,
	} {
		in := bufio.NewReader(strings.NewReader(text))
		if got, err := Read(in); got.String() != want || err != nil || in.Buffered() > 0 {
			t.Errorf("%q: got %v, %v with %d bytes left, want %s", text, got, err, in.Buffered(), want)
		}
	}
}

func TestReadRejectsInvalidReplies(t *testing.T) {
	for _, text := range []string{"\r\n", "+OK\n", "x1\r\n", "$-2\r\n", "$1\r\nab\r\n", "*2\r\n:1\r\n"} {
		if got, err := Read(bufio.NewReader(strings.NewReader(text))); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}
