package keyfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"sort"
	"strconv"
	"strings"
	"unicode/utf8"
)

const anyJSONValue = "a JSON value"

// jsonExpectations describes what may follow incomplete JSON. The first row whose sample is a valid
// continuation applies. The errors of encoding/json cannot provide this, because their wording
// differs between Go releases.
var jsonExpectations = []struct{ sample, description string }{
	{"~", `a closing quote, or an escape such as \n`},
	{`\`, `an escape such as \n, or \\ for a backslash`},
	{"null", anyJSONValue},
	{`""`, "a field name in double quotes"},
	{":", "':'"},
	{"}", "',' or '}'"},
	{"]", "',' or ']'"},
	{"F", "a hexadecimal digit"},
	{"0", "a digit"},
}

// explainSyntax returns the error for the invalid top-level value at start.
func (p *pass) explainSyntax(start int, err error) error {
	startLine := p.lineAt(start)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return errorAt(p.lineAt(len(bytes.TrimRight(p.text, jsonSpace))),
			"unexpected end of file; expected the rest of the JSON value that starts on line %d", startLine)
	}
	// Unmarshal reports the offset relative to its input, which a Decoder does not guarantee.
	syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(p.text[start:], new(skippedValue)))
	if !ok {
		return errorAt(startLine, "%v", err)
	}
	at := start + findInvalidByte(p.text[start:], int(syntax.Offset))
	found, _ := utf8.DecodeRune(p.text[at:])
	line := p.lineAt(at)
	expected := describeContinuation(p.text[start:at])
	problem := "unexpected " + strconv.QuoteRune(found) + "; expected " + expected
	switch {
	case (found == '{' || found == '[') && expected == anyJSONValue:
		problem = "the JSON value is nested too deeply"
	case found == '/' || found == '#':
		problem += " (JSON does not allow comments)"
	case (found == '}' || found == ']') && bytes.HasSuffix(bytes.TrimRight(p.text[:at], jsonSpace), []byte(",")):
		problem += " (JSON does not allow a trailing comma)"
	case line != startLine:
		problem += " (the top-level value starts on line " + strconv.Itoa(startLine) + ")"
	}
	return errorAt(line, "%s", problem)
}

// findInvalidByte returns the index of the first byte that makes text invalid. offset is that of a
// json.SyntaxError. Depending on the Go release, it follows that byte, character or escape.
func findInvalidByte(text []byte, offset int) int {
	first := max(0, offset-len(`\u0000`))
	return first + sort.Search(min(offset, len(text))-first, func(i int) bool {
		return !isJSONPrefix(text[:first+i+1], "")
	})
}

// describeContinuation describes what may follow text, which is the start of a JSON value.
func describeContinuation(text []byte) string {
	for _, row := range jsonExpectations {
		if isJSONPrefix(text, row.sample) {
			return row.description
		}
	}
	return "true, false, null or a string in double quotes"
}

// isJSONPrefix reports whether text followed by rest is a JSON value or the start of one.
func isJSONPrefix(text []byte, rest string) bool {
	err := json.NewDecoder(io.MultiReader(bytes.NewReader(text), strings.NewReader(rest))).Decode(new(skippedValue))
	return err == nil || errors.Is(err, io.ErrUnexpectedEOF)
}
