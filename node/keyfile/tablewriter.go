package keyfile

import (
	"encoding/base64"
	"encoding/csv"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// exportHeader is the header of an exported table. The column base64 has the values that are not
// text, contain an innerFormula or have an otherFormulaStart.
var exportHeader = []string{fieldKey, fieldValue, fieldBase64}

// lookahead is the number of rows that a tableWriter inspects before it writes the header. Listings
// return names with a leading slash first, so these rows show whether the column keep_slash is
// needed.
const lookahead = 1000

// formulaStart lists the characters that start a spreadsheet formula; see "CSV Injection" at OWASP.
// guard prefixes such a value with an apostrophe, which spreadsheets treat as a text marker, and
// unguard removes it on import.
const formulaStart = "=+-@\t"

// otherFormulaStart matches the rest of OWASP's list, except for CR, which no cell has. Exports before 1.15.0 have
// values such as '＝x without a guard, so one apostrophe cannot mark these. A key gets two, and a value is written as
// base64.
var otherFormulaStart = regexp.MustCompile(`^[\n＝＋－＠]`)

// innerFormula matches a formula inside a text, such as "x;=1+1". A spreadsheet that splits lines
// at semicolons or tabs begins a cell there, and quotes around the text do not prevent that.
var innerFormula = regexp.MustCompile(`[;\t\n][ "]*[=+@＝＋－＠-]`)

// tableWriter formats the rows of a table.
type tableWriter struct {
	pending        [][]string // rows that have not been returned yet, each with a last cell for keep_slash
	hasHeader      bool       // the header has been returned
	hasSlashColumn bool
}

// add adds the row for an entry, and returns the text that is ready to be written.
func (t *tableWriter) add(e Entry) (string, error) {
	row, err := formatRow(e)
	if err != nil {
		return "", err
	}
	if e.needsSlashMark() && t.hasHeader && !t.hasSlashColumn {
		return "", fmt.Errorf("key %q starts with a slash, but the header was written without the column "+
			"keep_slash; use --format json", e.Key)
	}
	slashCell := ""
	if e.needsSlashMark() {
		slashCell = "true"
		t.hasSlashColumn = true
	}
	t.pending = append(t.pending, append(row, slashCell))
	if !t.hasHeader && !t.hasSlashColumn && len(t.pending) < lookahead {
		return "", nil
	}
	return t.flush(), nil
}

// flush returns the pending rows, after the header if that has not been returned yet.
func (t *tableWriter) flush() string {
	var b strings.Builder
	out := csv.NewWriter(&b)
	if !t.hasHeader {
		t.pending = slices.Insert(t.pending, 0, append(slices.Clip(exportHeader), fieldKeepSlash))
	}
	for _, row := range t.pending {
		if !t.hasSlashColumn {
			row = row[:len(exportHeader)]
		}
		_ = out.Write(row) // writing to a strings.Builder cannot fail
	}
	out.Flush()
	t.pending = nil
	t.hasHeader = true
	return b.String()
}

// formatRow returns the row of a table for an entry.
func formatRow(e Entry) ([]string, error) {
	if e.Key == "" || !isCell(e.Key) {
		return nil, fmt.Errorf("key %q is empty or contains bytes that CSV cannot store; use --format json", e.Key)
	}
	if innerFormula.MatchString(e.Key) {
		return nil, fmt.Errorf("a spreadsheet could run part of key %q as a formula; use --format json", e.Key)
	}
	if !isCell(string(e.Value)) || innerFormula.Match(e.Value) || otherFormulaStart.Match(e.Value) {
		// Base64 may start with "+", so it also needs a guard.
		return []string{guard(e.Key), "", guard(base64.StdEncoding.EncodeToString(e.Value))}, nil
	}
	return []string{guard(e.Key), guard(string(e.Value)), ""}, nil
}

// isCell reports whether text survives a round trip through spreadsheets and CSV parsers. A
// carriage return does not, because they normalize line endings.
func isCell(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(c rune) bool {
		return unicode.IsControl(c) && c != '\n' && c != '\t' || c == '\uFEFF'
	})
}

func guard(text string) string {
	if otherFormulaStart.MatchString(text) {
		return "''" + text
	}
	if text != "" && strings.ContainsRune(formulaStart, rune(text[0])) || isGuarded(text) {
		return "'" + text
	}
	return text
}

func unguard(cell string) string {
	if text, found := strings.CutPrefix(cell, "''"); found && otherFormulaStart.MatchString(text) {
		return text
	}
	if isGuarded(cell) {
		return cell[1:]
	}
	return cell
}

// isGuarded reports whether unguard removes the first character.
func isGuarded(cell string) bool {
	return len(cell) > 1 && cell[0] == '\'' && strings.ContainsRune(formulaStart+"'", rune(cell[1]))
}
