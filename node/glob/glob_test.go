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

// matchByte reports whether c matches the first element of pattern, and returns that element's length.
func matchByte(pattern []byte, c byte) (width int, ok bool) {
	switch {
	case len(pattern) == 0:
		return 0, false
	case pattern[0] == '?':
		return 1, true
	case pattern[0] == '[':
		return matchSet(pattern, c)
	case pattern[0] == '\\' && len(pattern) > 1:
		return 2, pattern[1] == c
	}
	return 1, pattern[0] == c
}

// matchSet is matchByte for a pattern that starts with a bracket. An unterminated set extends to the
// end of the pattern.
func matchSet(pattern []byte, c byte) (width int, ok bool) {
	i := 1
	isNegated := i < len(pattern) && pattern[i] == '^'
	if isNegated {
		i++
	}
	for i < len(pattern) && pattern[i] != ']' {
		switch {
		case pattern[i] == '\\' && i+1 < len(pattern):
			ok = ok || pattern[i+1] == c
			i += 2
		case i+2 < len(pattern) && pattern[i+1] == '-':
			low := min(pattern[i], pattern[i+2])
			high := max(pattern[i], pattern[i+2])
			ok = ok || low <= c && c <= high
			i += 3
		default:
			ok = ok || pattern[i] == c
			i++
		}
	}
	return min(i+1, len(pattern)), ok != isNegated
}

func TestTheCostOfMatchingDoesNotGrowWithThePattern(t *testing.T) {
	text := []byte(strings.Repeat("a", 200))
	for _, part := range []string{"*", "?", "a", "*a", "[a]", `\a`} {
		for _, source := range []string{"*" + strings.Repeat(part, 100_000) + "x", "*[" + strings.Repeat(part, 100_000) + "]x"} {
			pattern := Compile([]byte(source), len(text))
			budget := int64(len(text) * len(text))
			if pattern.MatchWithin(text, &budget) || budget < 0 || len(pattern.elements) > 2*len(text)+2 {
				t.Errorf("%.12s...: %d steps left, %d elements", source, budget, len(pattern.elements))
			}
		}
	}
}

func TestRangesMatchExactlyTheirBytes(t *testing.T) {
	for low := 0; low < 256; low += 3 {
		for high := low; high < 256; high++ {
			var set byteSet
			set.addRange(byte(low), byte(high))
			for c := range 256 {
				if set.has(byte(c)) != (low <= c && c <= high) {
					t.Fatalf("%d to %d: wrong result for %d", low, high, c)
				}
			}
		}
	}
}
