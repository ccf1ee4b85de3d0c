package keyfile

import (
	"bytes"
	"encoding/csv"
	"errors"
	"strings"
	"unicode"
)

// cell is one cell of a CSV row.
type cell struct {
	text     string
	isQuoted bool
	hadCRLF  bool // text has a line break, and a line break in its row was CRLF in the file
}

// rowReader reads rows with encoding/csv, and reports which cells are quoted.
type rowReader struct {
	in    *csv.Reader
	text  []byte // the input of in
	above int    // the number of lines in the file before text
}

func newRowReader(text []byte, above int, delimiter rune) *rowReader {
	text = tidyCSV(text, delimiter)
	in := csv.NewReader(bytes.NewReader(text))
	in.Comma = delimiter
	in.FieldsPerRecord = -1
	return &rowReader{in, text, above}
}

// tidyCSV removes two forms that encoding/csv does not support: spaces around a quoted cell, and CR as a
// line ending. It changes nothing inside quotes.
func tidyCSV(text []byte, delimiter rune) []byte {
	isPadding := func(c rune) bool { return unicode.IsSpace(c) && c != delimiter && c != '\r' && c != '\n' }
	tidy := make([]byte, 0, len(text))
	for len(text) > 0 {
		outside, rest, hasQuote := bytes.Cut(text, []byte(`"`))
		trimmed := outside
		if len(tidy) > 0 {
			trimmed = bytes.TrimLeftFunc(trimmed, isPadding)
		}
		if hasQuote {
			trimmed = bytes.TrimRightFunc(trimmed, isPadding)
		}
		if hasQuote && len(tidy) > 0 && len(trimmed) == 0 {
			trimmed = outside // the invalid "a" "b" must not become the valid "a""b"
		}
		trimmed = bytes.ReplaceAll(trimmed, []byte("\r\n"), []byte("\n"))
		tidy = append(tidy, bytes.ReplaceAll(trimmed, []byte("\r"), []byte("\n"))...)
		_, rest, _ = bytes.Cut(rest, []byte(`"`))
		tidy = append(tidy, text[len(outside):len(text)-len(rest)]...)
		text = rest
	}
	return tidy
}

// next returns the next row and the line on which it starts. After the last row, the error is io.EOF.
func (r *rowReader) next() (row []cell, line int, err error) {
	start := r.in.InputOffset()
	texts, err := r.in.Read()
	if invalid, ok := errors.AsType[*csv.ParseError](err); ok {
		return nil, 0, errorAt(r.above+invalid.StartLine,
			`%v; expected quotes around the whole cell, and "" for each quote in it`, invalid.Err)
	}
	if err != nil {
		return nil, 0, err
	}
	source := bytes.TrimLeft(r.text[start:r.in.InputOffset()], "\n") // Read skips empty lines
	hadCRLF := bytes.Contains(source, []byte("\r\n"))                // Read converts it to LF
	lines := bytes.Split(source, []byte("\n"))
	first, _ := r.in.FieldPos(0)
	for i, text := range texts {
		line, column := r.in.FieldPos(i)
		isQuoted := bytes.HasPrefix(lines[line-first][column-1:], []byte(`"`))
		row = append(row, cell{text, isQuoted, hadCRLF && strings.Contains(text, "\n")})
	}
	return row, r.above + first, nil
}
