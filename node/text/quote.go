package text

import (
	"regexp"
	"strings"
)

// safeWord matches the words that no POSIX shell interprets. zsh expands a leading equals sign.
var safeWord = regexp.MustCompile(`^[\w%+,./:@-][\w%+,./:=@-]*$`)

// Quote returns word as one argument for a shell. It adds quotes unless every character is safe.
func Quote(word string) string {
	if safeWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
