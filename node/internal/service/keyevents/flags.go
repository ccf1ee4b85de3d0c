package keyevents

import "strings"

// Flags is a value of notify-keyspace-events, with one bit for each letter of flagLetters.
type Flags uint16

const (
	// allLetters are the classes that A stands for.
	allLetters = "g$lshzxetd"
	// flagLetters has the order in which Redis reports the letters.
	flagLetters = allLetters + "nKEm"
)

// ParseFlags parses a value of notify-keyspace-events, and reports whether it is valid.
func ParseFlags(text string) (flags Flags, ok bool) {
	for _, letter := range text {
		switch at := strings.IndexRune(flagLetters, letter); {
		case letter == 'A':
			flags |= 1<<len(allLetters) - 1
		case at < 0:
			return 0, false
		default:
			flags |= 1 << at
		}
	}
	return flags, true
}

func (f Flags) has(letter byte) bool { return f>>strings.IndexByte(flagLetters, letter)&1 != 0 }

// String returns the canonical text of f.
func (f Flags) String() string {
	var text []byte
	for _, letter := range []byte(flagLetters) {
		if f.has(letter) {
			text = append(text, letter)
		}
	}
	return strings.Replace(string(text), allLetters, "A", 1)
}
