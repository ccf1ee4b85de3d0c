package page

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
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

// indentJSON returns text with one element per line. Only white space changes, so large numbers,
// escapes, duplicate fields and the order of fields are preserved.
func indentJSON(text string) (string, error) {
	var compact, indented bytes.Buffer
	if err := json.Unmarshal([]byte(text), new(json.RawMessage)); err != nil {
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			return "", fmt.Errorf("line %d: %w", 1+strings.Count(text[:max(0, syntax.Offset-1)], "\n"), err)
		}
		return "", err
	}
	if jsonDepth(text) > maxDepth {
		return "", fmt.Errorf("it is nested more than %d levels deep", maxDepth)
	}
	if err := json.Compact(&compact, []byte(text)); err != nil {
		return "", err
	}
	err := json.Indent(&indented, compact.Bytes(), "", "  ")
	return indented.String(), err
}

// jsonDepth returns how deeply valid JSON is nested.
func jsonDepth(text string) (deepest int) {
	depth := 0
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			i += stringLength(text[i:]) - 1
		case '{', '[':
			depth++
			deepest = max(deepest, depth)
		case '}', ']':
			depth--
		}
	}
	return deepest
}

// stringLength returns the length of the valid JSON string at the start of text, with its quotes.
func stringLength(text string) int {
	i := 1
	for ; text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i + 1
}

// span is a piece of highlighted text. Class is its CSS class, and is empty for punctuation.
type span struct{ Class, Text string }

// highlightJSON splits the output of indentJSON into field names, strings, other literals and
// punctuation.
func highlightJSON(text string) (spans []span) {
	const punctuation = "{}[],: \n"
	for text != "" {
		class := ""
		n := len(text) - len(strings.TrimLeft(text, punctuation))
		switch {
		case text[0] == '"':
			class = "string"
			n = stringLength(text)
			if strings.HasPrefix(text[n:], ":") {
				class = "field"
			}
		case n == 0:
			class = "literal"
			n = strings.IndexAny(text, punctuation)
			if n < 0 {
				n = len(text)
			}
		}
		spans = append(spans, span{class, text[:n]})
		text = text[n:]
	}
	return spans
}
