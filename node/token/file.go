package token

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/secret"
)

// Entry describes a token, without revealing the token itself.
type Entry struct {
	// Line is its line number, starting at 1. It is 0 for a stored token.
	Line int
	Grant
}

// Attributes returns the attributes of g as they appear in a token file.
func (g Grant) Attributes() (words []string) {
	if g.Name != "" {
		words = append(words, "name="+g.Name)
	}
	prefix := g.Prefix
	if database := g.Database(); database != 0 || g.namesZero {
		words = append(words, "db="+strconv.Itoa(database))
		_, prefix, _ = strings.Cut(prefix, "/")
	}
	if prefix != "" {
		words = append(words, "prefix="+prefix)
	}
	if g.MaxSize != 0 {
		words = append(words, "max-size="+g.MaxSizeText())
	}
	if g.OnlyVolatile {
		words = append(words, "evict=volatile")
	} else if g.Evict {
		words = append(words, "evict=true")
	}
	if g.DenyBulkDelete {
		words = append(words, "bulk-delete=deny")
	}
	return words
}

// List returns the tokens in the file at path. It returns the same errors as [Load].
func List(path string) ([]Entry, error) {
	set, err := Load(path)
	if err != nil {
		return nil, err
	}
	return set.Entries(), nil
}

// Entries returns the tokens in the order of the file, followed by the stored tokens.
func (s *Set) Entries() []Entry {
	entries := make([]Entry, len(s.tokens))
	for i, t := range s.tokens {
		entries[i] = Entry{t.line, t.grant}
	}
	return entries
}

// Add generates a token with the given grant and appends it to the file at path. created reports
// whether the file had to be created. An existing file keeps its owner, mode and comments.
func Add(path string, grant Grant) (token string, created bool, err error) {
	token = secret.Generate()
	line := strings.Join(append([]string{grant.Role.String(), token}, grant.Attributes()...), " ") + "\n"
	err = rewrite(path, func(text []byte) ([]byte, error) { return append(text, line...), nil })
	created = errors.Is(err, fs.ErrNotExist)
	if created {
		err = secret.CreateFile(path, line)
	}
	return token, created, err
}

// Remove removes a token from the file at path, which keeps its owner, mode and comments. choose
// receives all tokens and returns the line of the one to remove.
func Remove(path string, choose func([]Entry) (line int, err error)) error {
	return rewrite(path, func(text []byte) ([]byte, error) {
		set, err := Parse(text)
		if err != nil {
			return nil, err
		}
		line, err := choose(set.Entries())
		switch {
		case err != nil:
			return nil, err
		case !slices.ContainsFunc(set.tokens, func(t hashedToken) bool { return t.line == line }):
			return nil, fmt.Errorf("line %d has no token", line)
		case len(set.tokens) == 1:
			return nil, errors.New("the last token cannot be removed, " +
				"because nodes reject an empty file and keep their current tokens; add another token first")
		}
		lines := slices.Collect(bytes.Lines(text))
		return bytes.Join(slices.Delete(lines, line-1, line), nil), nil
	})
}

// rewrite replaces the text of the file at path, unless a node would reject the result. change
// receives the text in UTF-8, with every line terminated.
func rewrite(path string, change func(text []byte) ([]byte, error)) error {
	err := secret.EditFile(path, func(saved []byte) ([]byte, error) {
		text, err := change(saved)
		if err == nil {
			_, err = Parse(text)
		}
		return text, err
	})
	if err != nil {
		return fmt.Errorf("token file %s was not changed: %w", path, err)
	}
	return nil
}
