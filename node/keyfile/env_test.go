package keyfile_test

import (
	"bytes"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/keyfile"
)

func TestAVariableIsWrittenWithoutEscapesOrRejected(t *testing.T) {
	for value, want := range map[string]string{
		`C:\data`:   `'C:\data'`,
		`"$HOME" #`: `'"$HOME" #'`,
		"it's\n5$":  "\"it's\n5$\"",
		`C:\data\`:  "",
		`\\host`:    "",
		"${HOME}":   "",
		"it's $5":   "",
		"it's `x`":  "",
		`it's "x"`:  "",
		`it's \n`:   "",
		"a\r":       "",
	} {
		var file strings.Builder
		err := keyfile.NewWriter(&file, keyfile.Env).Write(keyfile.Entry{Key: "A", Value: []byte(value)})
		got := strings.TrimSuffix(strings.TrimPrefix(file.String(), "A="), "\n")
		if got != want || errors.Is(err, keyfile.ErrNoVariable) != (want == "") {
			t.Errorf("%q: got %q and %v, want %q", value, got, err, want)
		}
	}
}

func TestABackslashEscapesASingleQuoteUnlessThatEndsTheValue(t *testing.T) {
	for text, want := range map[string]string{
		`'Let\'s go'`:           "Let's go",
		`'say \'hi\''`:          "say 'hi'",
		`'the dogs\' #1 toy'`:   "the dogs' #1 toy",
		`'C:\data\'`:            `C:\data\`,
		`'C:\data\' # a folder`: `C:\data\`,
	} {
		if got := describe(t, "a.env", "A="+text+"\nB='next'\n"); !slices.Equal(got, []string{"1 A=" + want, "2 B=next"}) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestAReferenceOutsideSingleQuotesIsReported(t *testing.T) {
	for want, values := range map[bool][]string{
		true:  {`postgres://${HOST}/shop`, `$HOST`, `"$HOST"`, `"${HOST:-a}"`, `$(date)`, `"a\\$HOST"`, "\"a\n$_b\""},
		false: {`'${HOST}'`, `"\$HOST"`, `"\\\$HOST"`, `5$`, `"$5 or 6 $"`, `a # $HOST`, `"a" # $HOST`},
	} {
		for _, value := range values {
			got := describe(t, "a.env", "A="+value+"\nB='$C'\n")
			if isReported := strings.Contains(got[len(got)-1], `line 1: the value of "A" has a $`); isReported != want {
				t.Errorf("%s: got %q, want a note: %t", value, got, want)
			}
		}
	}
}

func TestAWrappedBase64ValueIsRejected(t *testing.T) {
	data := []byte(strings.Repeat("\xfb\xffany text", 20))
	for _, encoding := range []*base64.Encoding{base64.StdEncoding, base64.URLEncoding} {
		for _, width := range []int{60, 64, 76} {
			for size := width*3/4 + 1; size < len(data); size++ {
				lines := slices.Collect(slices.Chunk([]byte(encoding.EncodeToString(data[:size])), width))
				for _, start := range []string{"A=", "export A=base64:"} {
					text := start + string(bytes.Join(lines, []byte("\n"))) + "\nB=1\n"
					if _, err := read(t, []byte(text), keyfile.Env); err == nil || !strings.Contains(err.Error(), "line 2: the line seems to continue") {
						t.Fatalf("got %v for\n%s", err, text)
					}
				}
			}
		}
	}
	secret := strings.Repeat("Ab3x", 16)
	for _, text := range []string{
		"A=" + secret + "\nAPI_KEY=\n", "A=" + secret + "\n\nKEY=\n", "A='" + secret + "'\nKEY=\n",
		"A=" + strings.Repeat("0f", 32) + "\nKEY=\n", "A=" + secret + "\nKEY=1\n",
	} {
		if got := describe(t, "a.env", text); len(got) != 2 {
			t.Errorf("%q: got %q, want two variables", text, got)
		}
	}
}
