package token

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/node/textfile"
)

// Limits of a token file.
const (
	// MinBytes and MaxBytes limit the length of a token.
	MinBytes = 16
	MaxBytes = 1024
	// MaxTokens limits the tokens of a file, and also the stored tokens, because each request is compared with all
	// of them.
	MaxTokens = 100
)

// Set holds the tokens that a node accepts. Except for Replace, its methods are safe for concurrent use.
type Set struct {
	digests sync.Map // the results of Digest, by key

	tokens []hashedToken
	scopes []Scope
}

// hashedToken is a token with its grant. Only its hash is kept.
type hashedToken struct {
	hash  Hash
	grant Grant
	line  int // 0 for a stored token
}

// Load returns the tokens in the file at path, which other users must not be able to read. Errors
// never include the file's content.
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

// FromPassword returns a set with one admin token. The error is worded to follow the name of the setting.
func FromPassword(password string) (*Set, error) {
	if strings.Contains(password, " ") {
		return nil, errors.New("must not contain spaces")
	}
	if err := checkToken(password); err != nil {
		return nil, fmt.Errorf("is a token %w", err)
	}
	return Parse([]byte("admin " + password))
}

// ErrNone is wrapped by the error for a file without any token, which a tool may be about to write.
var ErrNone = errors.New("it contains no token")

// Parse returns the tokens in text, in any encoding that package textfile supports. Empty lines and
// lines that start with # are ignored.
func Parse(text []byte) (*Set, error) {
	text, err := textfile.Normalize(text)
	if err != nil {
		return nil, err
	}
	set := new(Set)
	for number, line := range textfile.Lines(text) {
		if line[0] == '#' {
			continue
		}
		token, grant, err := parseLine(string(line))
		if err != nil {
			return nil, fmt.Errorf("line %d %w", number, err)
		}
		hash := hashToken(token)
		if set.find(hash) != nil {
			return nil, fmt.Errorf("line %d has a duplicate token", number)
		}
		set.add(hashedToken{hash, grant, number})
	}
	switch {
	case len(set.tokens) == 0:
		return nil, ErrNone
	case len(set.tokens) > MaxTokens:
		return nil, fmt.Errorf("it has %d tokens, but the limit is %d", len(set.tokens), MaxTokens)
	}
	set.scopes = scopesOf(set.Grants())
	return set, nil
}

// add appends a token to a set that has not been published yet.
func (s *Set) add(t hashedToken) {
	v := &validity{usage: new(usage)}
	v.ctx, v.revoke = context.WithCancel(context.Background())
	t.grant.validity = v
	s.tokens = append(s.tokens, t)
}

// ReadOne returns the token that a client sends from the file at path; see [Extract]. That is the
// first token, unless it is on a line of a node's token file. The result is then the most privileged
// token on such a line, and the first of them if several are equal. A line that starts with # is a
// comment, unless it is a single word that is a valid token.
func ReadOne(path string) (string, error) {
	text, err := secret.ReadFile(path)
	if err != nil {
		return "", err
	}
	for number, line := range textfile.Lines(text) {
		token := Extract(string(line))
		err := checkToken(token)
		if line[0] == '#' && (token != string(line) || err != nil) {
			continue
		}
		if err != nil {
			return "", fmt.Errorf("%s: line %d has a token %w", path, number, err)
		}
		if _, _, err := parseLine(string(line)); err == nil {
			return mostPrivileged(text), nil
		}
		return token, nil
	}
	return "", fmt.Errorf("%s contains no token", path)
}

// mostPrivileged returns the token with the highest privileges on the valid lines of a token file.
func mostPrivileged(text []byte) (best string) {
	var highest Grant
	for _, line := range textfile.Lines(text) {
		if token, grant, err := parseLine(string(line)); err == nil && comparePrivileges(grant, highest) > 0 {
			best = token
			highest = grant
		}
	}
	return best
}

// comparePrivileges is positive if a is more privileged than b. Reading all keys ranks above writing
// some of them, because a command with a scope can succeed with a partial result.
func comparePrivileges(a, b Grant) int {
	rank := func(g Grant) []int {
		return []int{oneIf(g.ReachesAll()), int(g.Role), oneIf(g.MaxSize == 0), oneIf(!g.DenyBulkDelete)}
	}
	return slices.Compare(rank(a), rank(b))
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

// Extract returns the token in a line that a user has supplied. The line is either copied from a
// node's token file or ends with the token.
func Extract(line string) string {
	switch words := strings.Fields(line); {
	case len(words) == 0:
		return ""
	case len(words) > 2 && ParseRole(words[0]) != None && checkToken(words[1]) == nil:
		return words[1] // attributes follow
	default:
		return words[len(words)-1]
	}
}

// hashToken returns the hash of a token. It ignores quotes around the token, which some tools keep
// when they read it from an environment file.
func hashToken(token string) Hash { return sha256.Sum256([]byte(textfile.Unquote(token))) }

// Lookup returns the grant of a token, or the zero Grant if the token is not in s. It compares the
// token with all tokens in constant time, and records the use; see [Grant.Usage].
func (s *Set) Lookup(text string) Grant {
	hash := hashToken(text)
	found := -1
	for i := range s.tokens {
		found = subtle.ConstantTimeSelect(subtle.ConstantTimeCompare(hash[:], s.tokens[i].hash[:]), i, found)
	}
	if found < 0 {
		return Grant{}
	}
	s.tokens[found].grant.validity.usage.touch()
	return s.tokens[found].grant
}

// find returns the grant of the token with the given hash, or nil.
func (s *Set) find(hash Hash) *Grant {
	i := slices.IndexFunc(s.tokens, func(t hashedToken) bool { return t.hash == hash })
	if i < 0 {
		return nil
	}
	return &s.tokens[i].grant
}

// Grants returns the grants of all tokens, in the order of [Set.Entries].
func (s *Set) Grants() []Grant {
	grants := make([]Grant, len(s.tokens))
	for i, t := range s.tokens {
		grants[i] = t.grant
	}
	return grants
}

// Replace makes s the successor of old, which may be nil, and calls publish when s may be used. It then revokes the
// grants of old whose token is missing from s or has a different role or scope in s; see [Grant.OnRevoke]. A revoked
// client therefore never finds its token still valid.
func (s *Set) Replace(old *Set, publish func(*Set)) {
	if old == nil {
		publish(s)
		return
	}
	var revoked []*validity
	for _, t := range old.tokens {
		next := s.find(t.hash)
		if next != nil {
			next.validity.usage = t.grant.validity.usage
		}
		if next != nil && next.Role == t.grant.Role && next.Prefix == t.grant.Prefix {
			next.validity = t.grant.validity
		} else {
			revoked = append(revoked, t.grant.validity)
		}
	}
	publish(s)
	for _, v := range revoked {
		v.revoke()
	}
}

// String returns the number of tokens, so that logging a Set does not reveal their hashes.
func (s *Set) String() string { return fmt.Sprintf("%d tokens", len(s.tokens)) }
