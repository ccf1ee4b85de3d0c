package lua

import (
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// jsonToken is a token of JSON text.
type jsonToken struct {
	// kind is CJSON's name for the token, or the description of a lexical error.
	kind   string
	value  Value
	offset int
}

var jsonPunctuation = map[byte]string{
	'{': "T_OBJ_BEGIN", '}': "T_OBJ_END", '[': "T_ARR_BEGIN", ']': "T_ARR_END", ':': "T_COLON", ',': "T_COMMA",
}

// jsonReader is a recursive-descent JSON parser with the error messages of CJSON.
type jsonReader struct {
	Call
	source        string
	offset, depth int
}

func jsonDecode(c Call) []Value {
	if len(c.Args) != 1 {
		c.failArg(0, "expected 1 argument")
	}
	r := &jsonReader{Call: c, source: c.text(0)}
	v := r.value(r.scan())
	r.expect(r.scan(), "T_END", "the end")
	return one(v)
}

func (r *jsonReader) expect(t jsonToken, kind, description string) {
	if t.kind != kind {
		r.Failf("Expected %s but found %s at character %d", description, t.kind, t.offset+1)
	}
}

func (r *jsonReader) value(t jsonToken) Value {
	if t.value != nil {
		return t.value
	}
	if t.kind != "T_OBJ_BEGIN" {
		r.expect(t, "T_ARR_BEGIN", "value")
	}
	if r.depth++; r.depth > maxJSONDepth {
		r.Failf("Found too many nested data structures (%d) at character %d", r.depth, r.offset)
	}
	r.Alloc(tableBytes)
	table := &Table{}
	if t.kind == "T_OBJ_BEGIN" {
		r.members("T_OBJ_END", "comma or object end", func(key jsonToken) {
			r.expect(key, "T_STRING", "object key string")
			r.expect(r.scan(), "T_COLON", "colon")
			r.Alloc(table.Set(key.value, r.value(r.scan())))
		})
	} else {
		r.members("T_ARR_END", "comma or array end", func(first jsonToken) {
			r.Alloc(table.Set(float64(table.Len()+1), r.value(first)))
		})
	}
	r.depth--
	return table
}

// members calls parse with the first token of each member of an array or object.
func (r *jsonReader) members(end, description string, parse func(jsonToken)) {
	t := r.scan()
	if t.kind == end {
		return
	}
	for {
		parse(t)
		if t = r.scan(); t.kind == end {
			return
		}
		r.expect(t, "T_COMMA", description)
		t = r.scan()
	}
}

func (r *jsonReader) scan() jsonToken {
	r.Work(4)
	r.offset += r.countWhile(r.source[r.offset:], func(c byte) bool { return c == ' ' || c == '\t' || isNewline(c) })
	rest := r.source[r.offset:]
	accept := func(kind string, value Value, length int) jsonToken {
		r.offset += length
		return jsonToken{kind, value, r.offset - length}
	}
	switch {
	case rest == "" || rest[0] == 0:
		return accept("T_END", nil, 0)
	case jsonPunctuation[rest[0]] != "":
		return accept(jsonPunctuation[rest[0]], nil, 1)
	case rest[0] == '"':
		return r.scanString()
	case strings.HasPrefix(rest, "true"):
		return accept("T_BOOLEAN", true, len("true"))
	case strings.HasPrefix(rest, "false"):
		return accept("T_BOOLEAN", false, len("false"))
	case strings.HasPrefix(rest, "null"):
		return accept("T_NULL", Null, len("null"))
	}
	// Like CJSON, accept every number that strtod does, unless it starts with a point.
	if n, length := r.scanNumber(rest); length > 0 && rest[0] != '.' {
		return accept("T_NUMBER", n, length)
	}
	if signLength(rest) > 0 {
		return accept("invalid number", nil, 0)
	}
	return accept("invalid token", nil, 0)
}

func (r *jsonReader) scanString() jsonToken {
	start := r.offset
	out := buffer{machine: r.Machine}
	for r.offset++; ; {
		rest := r.source[r.offset:]
		n := r.countWhile(rest, func(c byte) bool { return c != '"' && c != '\\' && c != 0 })
		out.write(rest[:n])
		r.offset += n
		if rest = rest[n:]; rest == "" || rest[0] == 0 {
			return jsonToken{kind: "unexpected end of string", offset: r.offset}
		}
		if rest[0] == '"' {
			r.offset++
			return jsonToken{"T_STRING", out.String(), start}
		}
		text, length, problem := unescapeJSON(rest)
		if problem != "" {
			return jsonToken{kind: problem, offset: r.offset}
		}
		out.write(text)
		r.offset += length
	}
}

// unescapeJSON decodes the escape sequence that starts s and returns its length.
func unescapeJSON(s string) (text string, length int, problem string) {
	if !strings.HasPrefix(s, `\u`) {
		if i := strings.Index(jsonEscapes, s[1:min(2, len(s))]); i >= 0 && len(s) > 1 {
			return jsonEscaped[i : i+1], 2, ""
		}
		return "", 0, "invalid escape code"
	}
	char, ok := parseCodeUnit(s)
	if length = codeUnitLength; ok && utf16.IsSurrogate(char) {
		low, _ := parseCodeUnit(s[length:])
		char = utf16.DecodeRune(char, low)
		length = 2 * length
		ok = char != utf8.RuneError
	}
	if !ok {
		return "", 0, "invalid unicode escape code"
	}
	return string(char), length, ""
}

const codeUnitLength = len(`\u0000`)

// parseCodeUnit parses the \uXXXX that starts s.
func parseCodeUnit(s string) (rune, bool) {
	if len(s) < codeUnitLength || !strings.HasPrefix(s, `\u`) {
		return 0, false
	}
	n, err := strconv.ParseUint(s[2:codeUnitLength], 16, 16)
	return rune(n), err == nil
}
