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

// Limits and sizes of secrets and keys.
const (
	MinBytes   = 16   // minimum length of a secret
	MaxBytes   = 1024 // maximum length of a secret
	MaxSecrets = 16   // maximum number of secrets in a file
	KeyBytes   = 32   // length of a gossip key

	maxSetBytes = MaxSecrets * (MaxBytes + 64) // maximum size of a secret file
)

// salt separates these keys from those that other programs derive from the same secret.
var salt = []byte("snakes 1")

// Set is an immutable list of accepted secrets, the first of which is the active one. The zero
// value is empty. Formatting a Set with fmt prints only the number of secrets.
type Set struct {
	// secrets is a function so that fmt cannot print the keys. For a Set in an unexported field,
	// fmt does not call String, and would print the content of any other type.
	secrets func() []pseudorandomKey
	doubts  []string // see Warnings
}

// pseudorandomKey is the key that HKDF has extracted from a secret. The secret itself is not kept.
type pseudorandomKey string

// ErrNone is wrapped by the error for an empty file, which another process may be about to write.
var ErrNone = errors.New("it contains no secret")

// Parse returns the secrets in text, one per line, in any encoding that package textfile supports.
// Empty and duplicate lines are ignored. An error includes the number of the invalid line, but
// never its text.
func Parse(text []byte) (Set, error) {
	text, err := textfile.Normalize(text)
	if err != nil {
		return Set{}, err
	}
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

// findDoubts returns warnings about lines that are valid secrets but probably unintended: quoted
// lines, and a first line that looks like a heading.
func findDoubts(text []byte) (doubts []string) {
	firstLine := 0
	isHeading := false // the first line looks like a heading
	for number, line := range textfile.Lines(text) {
		if textfile.Unquote(string(line)) != string(line) {
			doubts = append(doubts,
				fmt.Sprintf("line %d is quoted, and the quotes are part of the secret, "+
					"so the files of all nodes must include them", number))
		}
		hasSpace := bytes.ContainsRune(line, ' ')
		switch {
		case firstLine == 0:
			firstLine = number
			isHeading = hasSpace || bytes.ContainsAny(line[len(line)-1:], ":]")
		case isHeading && !hasSpace:
			doubts = append(doubts, fmt.Sprintf(
				"line %d is used as the active secret; if it is a heading, remove it on all nodes", firstLine))
			isHeading = false // warn only once
		}
	}
	return doubts
}

// validateLine returns an error if line is not a valid secret. The message is worded to follow
// "line N".
func validateLine(line []byte) error {
	switch {
	case line[0] == '#': // a comment would be an easily guessed secret
		return errors.New("looks like a comment, but secret files do not support comments")
	case len(line) < MinBytes:
		return fmt.Errorf(
			"has %d bytes, but a secret needs at least %d random bytes; to generate one, run: snakes secret",
			len(line), MinBytes)
	case len(line) > MaxBytes:
		return fmt.Errorf("has %d bytes, but a secret can have at most %d", len(line), MaxBytes)
	case bytes.ContainsFunc(line, func(c rune) bool { return c < ' ' || c > '~' }):
		// Other characters could be encoded differently on different nodes.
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

// Warnings returns warnings, with line numbers, about likely errors in the file. The secrets are
// valid regardless.
func (s Set) Warnings() []string { return s.doubts }

// Len returns the number of secrets.
func (s Set) Len() int { return len(s.all()) }

// Equal reports whether s and t have the same secrets in the same order.
func (s Set) Equal(t Set) bool {
	return slices.Equal(s.all(), t.all())
}

// String returns the number of secrets, without revealing them.
func (s Set) String() string { return fmt.Sprintf("%d secrets", s.Len()) }

// GoString is like String, for the %#v verb.
func (s Set) GoString() string { return s.String() }

func (s Set) all() []pseudorandomKey {
	if s.secrets == nil {
		return nil
	}
	return s.secrets()
}

// contains reports whether p is a secret of s.
func (s Set) contains(p pseudorandomKey) bool { return slices.Contains(s.all(), p) }

// findJoined returns the number of the first line of text that is a secret of s concatenated with
// another secret, or 0. That happens when a secret is appended to a file without a final newline.
// next holds the secrets parsed from text. A secret that also appears on a separate line is
// ignored.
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

// GossipKeys returns the gossip encryption keys for a cluster, in the order of the secrets. Each
// key has KeyBytes bytes. The caller owns the result.
func (s Set) GossipKeys(cluster string) ([][]byte, error) { return s.deriveKeys("gossip", cluster) }

// TokenKeys is like [Set.GossipKeys], for the keys of the fingerprints of token files.
func (s Set) TokenKeys(cluster string) ([][]byte, error) { return s.deriveKeys("tokens", cluster) }

func (s Set) deriveKeys(purpose, cluster string) ([][]byte, error) {
	var keys [][]byte
	for _, secret := range s.all() {
		key, err := secret.deriveKey(purpose, cluster)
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

// deriveKey derives a 32-byte key for a purpose and a cluster. Neither name may contain a space.
func (p pseudorandomKey) deriveKey(purpose, cluster string) ([]byte, error) {
	return hkdf.Expand(sha256.New, []byte(p), "snakes 1 "+purpose+" "+cluster, 32)
}
