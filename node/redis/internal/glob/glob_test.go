package glob

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestPatternsMatchAsInRedis(t *testing.T) {
	for _, row := range []struct {
		pattern, yes, no string
	}{
		{"*", " a abc", ""},
		{"a*", "a abc", "b ba "},
		{"*c", "c abc", "cb"},
		{"h?llo", "hello hallo", "hllo heello"},
		{"h[ae]llo", "hello hallo", "hillo"},
		{"h[^e]llo", "hallo", "hello hllo"},
		{"h[a-c]llo", "hallo hbllo hcllo", "hdllo"},
		{"h[c-a]llo", "hbllo", "hdllo"},
		{`a\*c`, "a*c", "abc"},
		{`a[\]]c`, "a]c", `a\c`},
		{"a[bc", "ab ac", "a a["},
		{"*a*b*", "ab xaxbx", "ba"},
		{"", "", "a"},
		{`a\`, `a\`, "a"},
		{"a[b-", "ab a-", "ac"},
	} {
		for want, texts := range map[bool]string{true: row.yes, false: row.no} {
			for text := range strings.SplitSeq(texts, " ") {
				if texts != "" && Match([]byte(row.pattern), []byte(text)) != want {
					t.Errorf("%q matches %q: want %t", row.pattern, text, want)
				}
			}
		}
	}
}

// slowMatches tries every length for each *.
func slowMatches(pattern, text []byte) bool {
	if len(pattern) == 0 {
		return len(text) == 0
	}
	if pattern[0] == '*' {
		return slowMatches(pattern[1:], text) || len(text) > 0 && slowMatches(pattern, text[1:])
	}
	if len(text) == 0 {
		return false
	}
	width, ok := matchByte(pattern, text[0])
	return ok && slowMatches(pattern[width:], text[1:])
}

func FuzzPattern(f *testing.F) {
	dice := rand.New(rand.NewPCG(1, 1))
	for range 300 {
		text := func(letters string) string {
			var b strings.Builder
			for range dice.IntN(9) {
				b.WriteByte(letters[dice.IntN(len(letters))])
			}
			return b.String()
		}
		f.Add(text(`ab*?[^-]\`), text("ab"))
	}
	f.Fuzz(func(t *testing.T, pattern, text string) {
		got := Match([]byte(pattern), []byte(text))
		if len(pattern) < 12 && len(text) < 12 && got != slowMatches([]byte(pattern), []byte(text)) {
			t.Errorf("%q matches %q: got %t", pattern, text, got)
		}
		if got && !strings.HasPrefix(text, LiteralPrefix([]byte(pattern))) {
			t.Errorf("%q matches %q, which does not begin with %q", pattern, text, LiteralPrefix([]byte(pattern)))
		}
	})
}

// A pattern with many stars must not keep the node busy.
func TestNoPatternTakesLong(t *testing.T) {
	began := time.Now()
	if Match([]byte(strings.Repeat("a*", 100)+"b"), []byte(strings.Repeat("a", 255))) {
		t.Error("it matches")
	}
	if took := time.Since(began); took > time.Second {
		t.Errorf("it took %v", took)
	}
}
