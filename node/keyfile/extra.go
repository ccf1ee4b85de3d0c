package keyfile

import (
	"regexp"
	"slices"
	"strings"
)

// nameWord matches the words of a name such as "expiresAt", "DB_INDEX" or "TTL (s)".
var nameWord = regexp.MustCompile(`\p{Lu}?\p{Ll}+|\p{Lu}+`)

// Other programs use these names for a TTL, a type or a database. attributeWord matches one word of a name, and
// attributeName a whole name without its separators.
var (
	attributeWord = regexp.MustCompile(`^(p?ttl.*|p?expir.*|exp|lifetime|lifespan|lease|mime|encoding|db)$`)
	attributeName = regexp.MustCompile(
		`^(timetolive|timeout|maxage|valid(until|to)|end(sat|time|date)|(mime|media|data)type|db(index|num.*))$`)
)

// holdExtra records that a field or column of an entry is ignored. kind is "field" or "column".
func (p *pass) holdExtra(line int, kind, name string) {
	isLoss, found := p.attributes[name]
	if !found {
		isLoss = resemblesAttribute(name)
	}
	if !found && len(p.attributes) < maxNotes {
		p.attributes[name] = isLoss
	}
	if !isLoss {
		p.notes.holdNote(line, false, "the %s %.80q is ignored", kind, name)
		return
	}
	p.notes.hold(line, "the %s %.80q is not supported, but may be meant as a value, TTL, type or database; "+
		"use the names value, base64, ttl, ends and type, and put a database number before the key", kind, name)
}

// resemblesAttribute reports whether an unknown name may be meant to affect its entry, unlike "Remarks" or "owner".
func resemblesAttribute(name string) bool {
	words := nameWord.FindAllString(name, -1)
	whole := strings.ToLower(strings.Join(words, ""))
	isTypoOfAny := func(typed string, names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return isWithinOneTypo(typed, name) })
	}
	return attributeName.MatchString(whole) ||
		isTypoOfAny(whole, fieldValue, fieldEnds, "keepslash", "contenttype") ||
		isTypoOfAny(strings.ToLower(name), fieldBase64) ||
		slices.ContainsFunc(words, func(word string) bool {
			word = strings.ToLower(word)
			return attributeWord.MatchString(word) || isTypoOfAny(word, fieldTTL, fieldType, "database", "expires")
		})
}

// isWithinOneTypo reports whether a and b differ by at most one added, missing or wrong letter, or by two swapped ones.
func isWithinOneTypo(a, b string) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(a) <= 1 && len(b) <= 1 || len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
}
