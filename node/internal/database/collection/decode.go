package collection

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"unicode/utf8"
)

// Decode parses the JSON of a collection of type t, which must not be String. The members may share
// memory with data. An empty object or array has no members.
//
// Except in a list, the last of several members with the same name counts. The members of a sorted
// set are returned in the order of [Compare], and all others in the order of the JSON.
//
// Decode does not use a jsontext.Decoder, which is slower, because it runs for every command.
func Decode(t Type, data []byte) ([]Member, error) {
	members := make([]Member, 0, maxMembers(data))
	if err := parse(t, data, &members); err != nil {
		return nil, err
	}
	if t != List {
		members = Deduplicate(members)
	}
	if t == SortedSet && !slices.IsSortedFunc(members, Compare) {
		slices.SortFunc(members, Compare)
	}
	return members, nil
}

// Validate returns the error that Decode would return. It needs no memory for the members.
func Validate(t Type, data []byte) error { return parse(t, data, nil) }

// parse appends the members in data to members, unless that is nil.
func parse(t Type, data []byte, members *[]Member) error {
	if bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff")) {
		return fmt.Errorf("invalid JSON for a Redis %s: the text is UTF-16, but must be UTF-8", t)
	}
	bomLength := len(data) - len(bytes.TrimPrefix(data, []byte("\ufeff")))
	p := parser{data: data, at: bomLength}
	p.collection(t, members)
	if p.problem != "" {
		return fmt.Errorf("invalid JSON for a Redis %s at byte %d: %s", t, p.at+1, p.problem)
	}
	return nil
}

// maxMembers returns an upper bound for the number of members that Decode allocates for data.
func maxMembers(data []byte) int {
	// Counting all commas is much faster than scanning, and overestimates only if strings contain
	// commas. Scan only if the estimate is suspiciously high.
	const (
		few           = 64
		bytesPerComma = 12
	)
	if commas := bytes.Count(data, []byte(",")); commas < max(few, len(data)/bytesPerComma) {
		return commas + 1
	}
	count := 1
	inString := false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case c == '"':
			inString = !inString
		case c == '\\':
			i++
		case c == ',' && !inString:
			count++
		}
	}
	return count
}

// Deduplicate merges members with the same name, in place. A merged member has the position of the
// first occurrence, and the value and score of the last.
func Deduplicate(members []Member) []Member {
	if len(members) < 2 {
		return members
	}
	var small [64]uint32
	index := Index(small[:])
	if 2*len(members) > len(small) {
		index = NewIndex(len(members))
	}
	kept := 0
	for i := range members {
		at := index.Add(members, members[i].Name, kept)
		if at == kept {
			kept++
		}
		if at != i {
			members[at] = members[i]
		}
	}
	return members[:kept]
}

// parser reads a JSON object or array of scalars. After the first problem it no longer advances.
type parser struct {
	data    []byte
	at      int
	problem string
}

func (p *parser) fail(problem string) { p.problem = cmp.Or(p.problem, problem) }

// peek skips whitespace and returns the next byte. It returns 0 at the end and after a problem.
func (p *parser) peek() byte {
	for ; p.problem == "" && p.at < len(p.data); p.at++ {
		if c := p.data[p.at]; c != ' ' && c != '\n' && c != '\r' && c != '\t' {
			return c
		}
	}
	return 0
}

// accept consumes the next byte if it is c.
func (p *parser) accept(c byte) bool {
	if p.peek() != c {
		return false
	}
	p.at++
	return true
}

func (p *parser) expect(c byte) {
	if !p.accept(c) {
		p.fail(fmt.Sprintf("expected %q", c))
	}
}

func (p *parser) collection(t Type, members *[]Member) {
	opening, closing := t.brackets()
	p.expect(opening)
	for more := p.peek() != closing; more; more = p.accept(',') {
		if m := p.member(t); members != nil {
			*members = append(*members, m)
		}
	}
	if !p.accept(closing) {
		p.fail(fmt.Sprintf("expected ',' or %q", closing))
	}
	p.peek() // skip trailing whitespace
	if p.at < len(p.data) {
		p.fail("unexpected text after the end")
	}
}

func (p *parser) member(t Type) (m Member) {
	if t == Set || t == List {
		return Member{Name: p.scalar()}
	}
	if p.peek() != '"' {
		p.fail("expected a name in double quotes")
	}
	m.Name = p.scalar()
	p.expect(':')
	if t == Hash {
		m.Value = p.scalar()
		return m
	}
	p.peek() // skip whitespace, so that an error points at the score
	start := p.at
	score, ok := ParseScore(p.scalar())
	m.Score = score
	if !ok && p.problem == "" {
		p.at = start
		p.fail(`a score must be a 64-bit floating-point number, "inf" or "-inf"`)
	}
	return m
}

// scalar returns the decoded bytes of a string, or the literal text of a number or boolean.
func (p *parser) scalar() []byte {
	switch p.peek() {
	case '"':
		return p.quoted()
	case '{', '[':
		p.fail("objects and arrays cannot be nested; store them as strings")
	}
	if p.problem != "" {
		return nil
	}
	end := p.at
	isInteger := true
	for ; end < len(p.data); end++ {
		c := p.data[end]
		if c <= ' ' || c == ',' || c == '}' || c == ']' {
			break
		}
		isInteger = isInteger && '0' <= c && c <= '9'
	}
	text := p.data[p.at:end:end]
	isInteger = isInteger && len(text) > 0 && text[0] != '0' // the common case needs no further check
	if !isInteger && (string(text) == "null" || !jsontext.Value(text).IsValid()) {
		p.fail("expected a string or a number")
		return nil
	}
	p.at = end
	return text
}

// quoted reads a string. The parser is at its opening quote.
func (p *parser) quoted() []byte {
	rest := p.data[p.at+1:]
	length := plainLength(rest)
	text := rest[:length:length]
	if length == len(rest) || rest[length] != '"' {
		text, length = p.unescape(rest, length)
	}
	if encoded, isBinary := bytes.CutPrefix(text, []byte(binaryPrefix)); isBinary {
		var err error
		text, err = base64.StdEncoding.AppendDecode([]byte{}, encoded)
		if err != nil {
			p.fail(`a string that starts with "` + binaryPrefix + `" must continue with padded Base64`)
		}
	}
	if p.problem == "" {
		p.at += length + len(`""`)
	}
	return text
}

// unescape returns the decoded text of a string and its length in the JSON. rest starts after the
// opening quote, and its first plain bytes are known to need no decoding.
func (p *parser) unescape(rest []byte, plain int) (text []byte, length int) {
	hasEscapes := false
	for length = plain; length < len(rest) && rest[length] != '"'; length++ {
		if rest[length] == '\\' {
			hasEscapes = true
			length++
		} else if rest[length] < ' ' {
			p.fail("the string contains a line break or another control character that is not escaped")
		}
	}
	if length >= len(rest) {
		p.fail("the string has no closing quote")
		return nil, 0
	}
	rest = rest[:length:length]
	if !utf8.Valid(rest) {
		p.fail("the string is not valid UTF-8")
	}
	if !hasEscapes {
		return rest, length
	}
	text, err := jsontext.AppendUnquote(make([]byte, 0, length), p.data[p.at:p.at+length+len(`""`)])
	if err != nil {
		p.fail("the string contains an invalid escape sequence")
	}
	return text, length
}
