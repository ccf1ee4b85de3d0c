package token

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/node/textfile"
)

// Role is what a client may do. A higher one may do all that a lower one may.
type Role int

// The roles, from the lowest.
const (
	None  Role = iota // nothing that needs a token
	Read              // ask for keys and for what nodes tell of themselves
	Write             // and change keys
	Admin             // and change the cluster
)

// roleNames are the words for the roles in a file, by Role.
var roleNames = []string{"nothing", "read", "write", "admin"}

// String returns the word for r in a file.
func (r Role) String() string { return roleNames[r] }

// Limits of a file of tokens.
const (
	// MinBytes is the length in bytes of the shortest token, MaxBytes of the longest.
	MinBytes = 16
	MaxBytes = 1024
	// MaxTokens limits the tokens of a file, because each request is compared with all of them.
	MaxTokens = 100
)

// Set has the tokens of a file. It is immutable.
type Set struct{ tokens []hashedToken }

// hashedToken is a token with its role. Only its hash is kept.
type hashedToken struct {
	hash [sha256.Size]byte
	role Role
}

// Load returns the tokens in the file at path, which only its owner may be able to read. Errors
// have nothing of its content.
func Load(path string) (*Set, error) {
	text, err := secret.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("token file: %w", err)
	}
	set, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("token file %s: %w", path, err)
	}
	return set, nil
}

// ErrNone is wrapped by the error for a file without any token: a program may be about to write it.
var ErrNone = errors.New("it contains no token")

// Parse returns the tokens in text: lines with a role and a token, in any encoding that package
// textfile knows. Empty lines, and those that begin with #, are ignored.
func Parse(text []byte) (*Set, error) {
	set := new(Set)
	for number, line := range textfile.Lines(text) {
		if line[0] == '#' {
			continue
		}
		if bytes.IndexByte(line, 0) >= 0 {
			return nil, fmt.Errorf("line %d contains zero bytes, as UTF-16 text does; save the whole file in one encoding", number)
		}
		words := bytes.Fields(line)
		role := slices.Index(roleNames, strings.ToLower(string(words[0])))
		if role < int(Read) || len(words) != 2 {
			return nil, fmt.Errorf("line %d must be a role (read, write or admin) followed by a token", number)
		}
		if err := checkToken(words[1]); err != nil {
			return nil, fmt.Errorf("line %d has a token %w", number, err)
		}
		t := hashedToken{hashToken(string(words[1])), Role(role)}
		if slices.ContainsFunc(set.tokens, func(k hashedToken) bool { return k.hash == t.hash }) {
			return nil, fmt.Errorf("line %d has a duplicate token", number)
		}
		set.tokens = append(set.tokens, t)
	}
	switch {
	case len(set.tokens) == 0:
		return nil, ErrNone
	case len(set.tokens) > MaxTokens:
		return nil, fmt.Errorf("it has %d tokens, but the limit is %d", len(set.tokens), MaxTokens)
	}
	return set, nil
}

// checkToken returns why token cannot be one. The error is the end of a sentence after "a token".
func checkToken(token []byte) error {
	switch {
	case bytes.ContainsFunc(token, func(c rune) bool { return c <= ' ' || c > '~' }):
		return errors.New("with a byte that is not printable ASCII")
	case len(token) < MinBytes || len(token) > MaxBytes:
		return fmt.Errorf("of %d bytes, but tokens must have %d to %d; to generate one, run: snakes secret", len(token), MinBytes, MaxBytes)
	}
	return nil
}

// ReadOne returns the token of a client from a file: the last word of the first line with a token.
// The line may be copied from the file of a node. A line that begins with # is a comment, unless it
// is a single word that can be a token.
func ReadOne(path string) (string, error) {
	text, err := secret.ReadFile(path)
	if err != nil {
		return "", err
	}
	for number, line := range textfile.Lines(text) {
		words := bytes.Fields(line)
		token := words[len(words)-1]
		err := checkToken(token)
		if line[0] == '#' && (len(words) > 1 || err != nil) {
			continue
		}
		if err != nil {
			return "", fmt.Errorf("%s: line %d has a token %w", path, number, err)
		}
		return string(token), nil
	}
	return "", fmt.Errorf("%s contains no token", path)
}

// hashToken returns the hash of a token. It ignores quotes around the token, which some programs
// keep when they read it from a file of variables.
func hashToken(token string) [sha256.Size]byte { return sha256.Sum256([]byte(textfile.Unquote(token))) }

// Role returns the role of a token, None if it is not in s. The time it takes does not depend on
// the token.
func (s *Set) Role(text string) Role {
	hash := hashToken(text)
	role := 0
	for _, t := range s.tokens {
		role = subtle.ConstantTimeSelect(subtle.ConstantTimeCompare(hash[:], t.hash[:]), int(t.role), role)
	}
	return Role(role)
}

// String returns the number of tokens, so that no log has their hashes.
func (s *Set) String() string { return fmt.Sprintf("%d tokens", len(s.tokens)) }
