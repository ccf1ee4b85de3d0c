package keyfile

import (
	"bytes"
	"encoding/base64"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The columns of a table. A row has its value in one of the last two: base64 is for what is no text,
// or has an innerFormula.
const (
	columnKey    = "key"
	columnValue  = "value"
	columnBase64 = "base64"
)

// formulaStart are the characters with which spreadsheets begin a formula, see OWASP, CSV Injection.
// Such a value is written with a ' before it, which makes it text there, and is read without that.
const formulaStart = "=+-@\t"

// innerFormula matches a formula inside a text, such as "x;=1+1". A spreadsheet that splits lines at
// semicolons or tabs begins a cell there, and quotes around the text do not prevent that.
var innerFormula = regexp.MustCompile(`[;\t\n][ "]*[=+@-]`)

// readTable reads CSV as spreadsheets save it: with commas, semicolons or tabs, and perhaps rows above the
// one that names the columns.
func readTable(text []byte, yield func(Entry) bool) error {
	in, header, err := findHeader(unifyLineEnds(text))
	columns := indexColumns(header)
	for err == nil {
		var row []string
		if row, err = in.Read(); err != nil {
			break
		}
		cell := func(name string) string {
			if i, found := columns[name]; found && i < len(row) {
				return row[i]
			}
			return ""
		}
		line, _ := in.FieldPos(0)
		switch {
		case !hasText(row), len(row) == 1 && strings.TrimSpace(row[0]) == "":
			continue
		case len(row) == 1:
			return fmt.Errorf("%w: line %d has only one cell, %.80q, and no value", ErrFormat, line, row[0])
		case len(row) > len(header) && hasText(row[len(header):]):
			return fmt.Errorf("%w: line %d has more cells than the header has columns; put double quotes around values that contain %q", ErrFormat, line, in.Comma)
		}
		e := Entry{Key: unguard(cell(columnKey)), Value: []byte(unguard(cell(columnValue)))}
		switch encoded := unguard(strings.TrimSpace(cell(columnBase64))); {
		case e.Key == "":
			return fmt.Errorf("%w: line %d has no key", ErrFormat, line)
		case encoded != "" && len(e.Value) > 0:
			return fmt.Errorf("%w: line %d has both a value and base64", ErrFormat, line)
		case encoded != "":
			if e.Value, err = base64.StdEncoding.DecodeString(encoded); err != nil {
				return fmt.Errorf("%w: line %d: %w", ErrFormat, line, err)
			}
		}
		if !yield(e) {
			return nil
		}
	}
	if wrong, isWrong := errors.AsType[*csv.ParseError](err); isWrong {
		return fmt.Errorf("%w: line %d: %w", ErrFormat, wrong.Line, wrong.Err)
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

func hasText(cells []string) bool {
	return slices.ContainsFunc(cells, func(cell string) bool { return cell != "" })
}

// unifyLineEnds returns text with "\n" in place of "\r", if that alone ends its lines, as in files of
// spreadsheets on older Macs.
func unifyLineEnds(text []byte) []byte {
	if bytes.ContainsRune(text, '\n') {
		return text
	}
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
}

// findHeader returns a reader that stands behind the row that names the columns, and that row.
func findHeader(text []byte) (*csv.Reader, []string, error) {
	const searched = 20 // rows
	for _, comma := range []rune{',', ';', '\t', '|'} {
		in := csv.NewReader(bytes.NewReader(text))
		in.Comma, in.FieldsPerRecord = comma, -1
		for range searched {
			row, err := in.Read()
			if err != nil {
				break // with another comma it may be right
			}
			columns := indexColumns(row)
			_, hasKey := columns[columnKey]
			_, hasValue := columns[columnValue]
			_, hasBase64 := columns[columnBase64]
			if hasKey && (hasValue || hasBase64) {
				return in, row, nil
			}
		}
	}
	return nil, nil, fmt.Errorf("%w: no header row with the columns key and value", ErrFormat)
}

// indexColumns returns the places of the columns, by their names in lower case.
func indexColumns(header []string) map[string]int {
	columns := make(map[string]int)
	for i, name := range header {
		columns[strings.ToLower(strings.TrimSpace(name))] = i
	}
	return columns
}

// formatRow returns the row of a table for an entry.
func formatRow(e Entry) ([]string, error) {
	if !isCell(e.Key) {
		return nil, fmt.Errorf("key %q contains bytes that CSV cannot store; use --format json", e.Key)
	}
	if innerFormula.MatchString(e.Key) {
		return nil, fmt.Errorf("a spreadsheet could run part of key %q as a formula; use --format json", e.Key)
	}
	if !isCell(string(e.Value)) || innerFormula.Match(e.Value) {
		return []string{guard(e.Key), "", guard(base64.StdEncoding.EncodeToString(e.Value))}, nil // base64 may begin with +
	}
	return []string{guard(e.Key), guard(string(e.Value)), ""}, nil
}

// isCell reports whether spreadsheets and readers of CSV return text as it is. They change line ends with
// "\r".
func isCell(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(c rune) bool { return unicode.IsControl(c) && c != '\n' && c != '\t' || c == '\uFEFF' })
}

func guard(text string) string {
	if text != "" && strings.ContainsRune(formulaStart, rune(text[0])) || isGuarded(text) {
		return "'" + text
	}
	return text
}

func unguard(cell string) string {
	if isGuarded(cell) {
		return cell[1:]
	}
	return cell
}

// isGuarded reports whether unguard removes the first character.
func isGuarded(cell string) bool {
	return len(cell) > 1 && cell[0] == '\'' && strings.ContainsRune(formulaStart+"'", rune(cell[1]))
}
