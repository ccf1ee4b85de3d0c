package secret

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"

	"github.com/protocol7/snakes/node/textfile"
)

const (
	MinBytes   = 16   // length of the shortest secret
	MaxBytes   = 1024 // length of the longest secret
	MaxSecrets = 16   // how many secrets a file may have
	KeyBytes   = 32   // length of a key for gossip

	maxSetBytes = MaxSecrets * (MaxBytes + 64) // size of the largest file with secrets
)

// salt separates these keys from those that other programs derive from the same secret.
var salt = []byte("snakes 1")

// Set is a list of accepted secrets, of which the first is used. The zero value has none. A Set is
// immutable. fmt prints only how many secrets it has.
type Set struct {
	// secrets returns the secrets. It is a function because fmt prints the content of all other
	// types: it does not call String for values in unexported fields.
	secrets func() []pseudorandomKey
	doubts  []string // see Doubts
}

// pseudorandomKey is the key that HKDF has extracted from a secret. The secret itself is not kept.
type pseudorandomKey string

// ErrNone is wrapped by the error for a file without any line: a program may be about to write it.
var ErrNone = errors.New("it contains no secret")

// Parse returns the secrets in text, one on each line. Any encoding that package textfile knows is
// accepted. Empty and repeated lines are ignored. The error has the number of the invalid line but
// never its text.
func Parse(text []byte) (Set, error) {
	text = textfile.Normalize(text)
	if len(text) > maxSetBytes {
		return Set{}, fmt.Errorf("it exceeds %d bytes, the limit for %d secrets", maxSetBytes, MaxSecrets)
	}
	var secrets []pseudorandomKey
	for number, line := range textfile.Lines(text) {
		if err := validateLine(line); err != nil {
			return Set{}, fmt.Errorf("line %d %w", number, err)
		}
		extracted, err := extractKey(line)
		if err != nil {
			return Set{}, fmt.Errorf("line %d: %w", number, err)
		}
		if !slices.Contains(secrets, extracted) {
			secrets = append(secrets, extracted)
		}
	}
	switch {
	case len(secrets) == 0:
		return Set{}, ErrNone
	case len(secrets) > MaxSecrets:
		return Set{}, fmt.Errorf("it has %d secrets, but the limit is %d", len(secrets), MaxSecrets)
	}
	return Set{func() []pseudorandomKey { return secrets }, findDoubts(text)}, nil
}

// findDoubts returns warnings about lines that are valid secrets but probably a mistake.
func findDoubts(text []byte) (doubts []string) {
	title, isLikely := 0, false // the number of the first line, and whether it looks like a title
	for number, line := range textfile.Lines(text) {
		if textfile.Unquote(string(line)) != string(line) {
			doubts = append(doubts, fmt.Sprintf("line %d is quoted, and the quotes are part of the secret, so the files of all nodes must include them", number))
		}
		hasSpace := bytes.ContainsRune(line, ' ')
		switch {
		case title == 0:
			title, isLikely = number, hasSpace || bytes.ContainsAny(line[len(line)-1:], ":]")
		case isLikely && !hasSpace:
			doubts = append(doubts, fmt.Sprintf("line %d is used as the active secret; if it is a heading, remove it on all nodes", title))
			isLikely = false // one warning is enough
		}
	}
	return doubts
}

// validateLine returns an error if line is not a valid secret. Its text continues "line 1".
func validateLine(line []byte) error {
	switch {
	case line[0] == '#': // comments are easy to guess
		return errors.New("looks like a comment, but secret files do not support comments")
	case bytes.IndexByte(line, 0) >= 0:
		return errors.New("contains a zero byte, as UTF-16 text does; save the whole file in one encoding")
	case len(line) < MinBytes:
		return fmt.Errorf("has %d bytes, but a secret needs at least %d random bytes; to generate one, run: snakes secret", len(line), MinBytes)
	case len(line) > MaxBytes:
		return fmt.Errorf("has %d bytes, but a secret can have at most %d", len(line), MaxBytes)
	case bytes.ContainsFunc(line, func(c rune) bool { return c < ' ' || c > '~' }): // other characters differ between encodings
		return errors.New("contains a byte that is not printable ASCII")
	}
	return nil
}

// Generate returns a new random secret: 32 bytes in base64url.
func Generate() string {
	random := make([]byte, 32)
	_, _ = rand.Read(random) // the error is always nil
	return base64.RawURLEncoding.EncodeToString(random)
}

// IsZero reports whether s has no secrets.
func (s Set) IsZero() bool { return s.secrets == nil }

// Doubts returns warnings about probable mistakes in the file, with line numbers. The secrets are
// valid.
func (s Set) Doubts() []string { return s.doubts }

// Len returns how many secrets there are.
func (s Set) Len() int { return len(s.all()) }

// Equal reports whether s and t have the same secrets in the same order.
func (s Set) Equal(t Set) bool {
	return slices.Equal(s.all(), t.all())
}

// String returns how many secrets there are.
func (s Set) String() string { return fmt.Sprintf("%d secrets", s.Len()) }

// GoString is String, for %#v.
func (s Set) GoString() string { return s.String() }

func (s Set) all() []pseudorandomKey {
	if s.secrets == nil {
		return nil
	}
	return s.secrets()
}

// contains reports whether p is a secret of s.
func (s Set) contains(p pseudorandomKey) bool { return slices.Contains(s.all(), p) }

// findJoined returns the number of the first line of text that consists of a secret of s and
// another one, or 0. Such a line results if a secret is appended to a file that does not end with a
// line end. next has the secrets in text: those that also have a line of their own do not count.
func (s Set) findJoined(text []byte, next Set) int {
	isMissing := func(part []byte) bool {
		p, err := extractKey(part)
		return err == nil && s.contains(p) && !next.contains(p)
	}
	for number, line := range textfile.Lines(text) {
		if p, err := extractKey(line); err == nil && s.contains(p) {
			continue
		}
		for i := MinBytes; i <= len(line)-MinBytes; i++ {
			if isMissing(line[:i]) || isMissing(line[i:]) {
				return number
			}
		}
	}
	return 0
}

// GossipKeys returns the keys for the gossip of a cluster, in the order of the secrets. Each has
// KeyBytes bytes. The caller owns them.
func (s Set) GossipKeys(cluster string) ([][]byte, error) {
	var keys [][]byte
	for _, secret := range s.all() {
		key, err := secret.deriveKey("gossip", cluster)
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// extractKey returns the key from which all others are derived.
func extractKey(secret []byte) (pseudorandomKey, error) {
	key, err := hkdf.Extract(sha256.New, secret, salt)
	return pseudorandomKey(key), err
}

// deriveKey returns 32 bytes for a purpose in a cluster. Neither name may contain a space.
func (p pseudorandomKey) deriveKey(purpose, cluster string) ([]byte, error) {
	return hkdf.Expand(sha256.New, []byte(p), "snakes 1 "+purpose+" "+cluster, 32)
}
