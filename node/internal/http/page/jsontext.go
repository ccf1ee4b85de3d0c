package page

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// maxDepth is the deepest nesting of JSON that is indented. The size of the indentation grows with
// the square of the depth.
const maxDepth = 64

// isJSON reports whether data is a JSON object or array.
func isJSON(data []byte) bool {
	data = bytes.TrimSpace(data)
	return len(data) > 0 && (data[0] == '{' || data[0] == '[') && json.Valid(data)
}

// verbatim makes jsontext accept and preserve all that a stored value may contain.
var verbatim = []jsontext.Options{
	jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true), jsontext.PreserveRawStrings(true),
}

// indentJSON returns text with one element per line. Only white space changes, so large numbers,
// escapes, duplicate fields and the order of fields are preserved.
func indentJSON(text string) (string, error) {
	in := jsontext.NewDecoder(bytes.NewBufferString(text), verbatim...)
	for _, err := in.ReadToken(); err == nil; _, err = in.ReadToken() { // AppendFormat reports the error
		if in.StackDepth() > maxDepth {
			return "", fmt.Errorf("it is nested more than %d levels deep", maxDepth)
		}
	}
	indented, err := jsontext.AppendFormat(nil, text, append(slices.Clip(verbatim), jsontext.WithIndent("  "))...)
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		cause := syntax.Err
		if errors.Is(cause, io.ErrUnexpectedEOF) {
			cause = errors.New("unexpected end of JSON input")
		}
		return "", fmt.Errorf("line %d: %w", 1+strings.Count(text[:syntax.ByteOffset], "\n"), cause)
	}
	return string(indented), err
}

// span is a piece of highlighted text. Class is its CSS class, and is empty for punctuation.
type span struct{ Class, Text string }

// highlightJSON splits the output of indentJSON into field names, strings, other literals and
// punctuation.
func highlightJSON(text string) (spans []span) {
	in := jsontext.NewDecoder(bytes.NewBufferString(text), verbatim...)
	done := 0
	for token, err := in.ReadToken(); err == nil; token, err = in.ReadToken() {
		end := int(in.InputOffset())
		class := "literal"
		switch kind := token.Kind(); {
		case strings.ContainsRune("{}[]", rune(kind)):
			continue
		case strings.HasPrefix(text[end:], ":"):
			class = "field"
		case kind == '"':
			class = "string"
		}
		start := end - len(strings.TrimLeft(text[done:end], "{}[],: \n"))
		spans = append(spans, span{"", text[done:start]}, span{class, text[start:end]})
		done = end
	}
	return append(spans, span{"", text[done:]})
}
