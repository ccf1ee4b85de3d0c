package text

import (
	"os/exec"
	"strings"
	"testing"
)

func TestSafeWordsAreNotQuoted(t *testing.T) {
	for _, word := range []string{"db2-9000", "https://db.example:9000/-/ready", "/etc/my_tokens.txt", "a%20b,c=d@e+f"} {
		if got := Quote(word); got != word {
			t.Errorf("got %s, want %s", got, word)
		}
	}
}

func TestShellReadsQuotedWordsUnchanged(t *testing.T) {
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip(err)
	}
	words := []string{"", "$HOME", "$(echo x)", "`echo x`", "a;echo x", "a|cat", "(a)", "{a,b}", "it's", "=sh", "a\n", "é"}
	for c := ' '; c <= '~'; c++ {
		words = append(words, string(c), "a"+string(c)+"b")
	}
	line := `printf '%s\0'`
	for _, word := range words {
		line += " " + Quote(word)
	}
	cmd := exec.Command("sh", "-c", line)
	cmd.Dir = t.TempDir()
	got, err := cmd.Output()
	if want := strings.Join(words, "\x00") + "\x00"; err != nil || string(got) != want {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
	for _, word := range []string{"=sh", "a!b", "{a,b}", "a?", "[::1]:9000", "^a"} { // special in other shells
		if Quote(word) == word {
			t.Errorf("%s is not quoted", word)
		}
	}
}
