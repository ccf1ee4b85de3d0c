package keyfile

import (
	"bytes"
	"strings"
	"unicode"
)

// cell is one cell of a CSV row.
type cell struct {
	text     string
	isQuoted bool
	hadCRLF  bool // a line break in text was CRLF in the file
}

// rowScanner splits CSV into rows. Unlike encoding/csv, it reports which cells are quoted, allows
// spaces around the quotes with any delimiter, and accepts a mix of line endings.
type rowScanner struct {
	rest      []byte
	line      int // the line on which rest starts
	delimiter byte
}

// nextRow returns the next row, which has at least one cell.
func (s *rowScanner) nextRow() (row []cell, err error) {
	for {
		c, err := s.nextCell()
		if err != nil {
			return nil, err
		}
		row = append(row, c)
		if len(s.rest) == 0 || s.rest[0] != s.delimiter {
			s.skipLine()
			return row, nil
		}
		s.rest = s.rest[1:]
	}
}

// skipLine advances to the start of the next line.
func (s *rowScanner) skipLine() {
	end := bytes.IndexAny(s.rest, "\r\n")
	switch {
	case end < 0:
		s.rest = nil
	case bytes.HasPrefix(s.rest[end:], []byte("\r\n")):
		s.rest = s.rest[end+2:]
	default:
		s.rest = s.rest[end+1:]
	}
	s.line++
}

// nextCell reads a cell, and stops at the delimiter or line ending after it.
func (s *rowScanner) nextCell() (cell, error) {
	if quoted, isQuoted := bytes.CutPrefix(s.skipPadding(s.rest), []byte(`"`)); isQuoted {
		return s.quotedCell(quoted)
	}
	end := bytes.IndexFunc(s.rest, s.endsCell)
	if end < 0 {
		end = len(s.rest)
	}
	text := string(s.rest[:end])
	if strings.Contains(text, `"`) {
		return cell{}, errorAt(s.line,
			`the cell %.80q contains a quote; expected quotes around the cell, and "" for each quote in it`, text)
	}
	s.rest = s.rest[end:]
	return cell{text: text}, nil
}

// quotedCell reads the rest of a cell, which starts after its opening quote.
func (s *rowScanner) quotedCell(rest []byte) (cell, error) {
	end := 0
	for {
		quote := bytes.IndexByte(rest[end:], '"')
		if quote < 0 {
			return cell{}, errorAt(s.line, "the quoted cell has no closing quote")
		}
		end += quote
		if !bytes.HasPrefix(rest[end:], []byte(`""`)) {
			break
		}
		end += 2
	}
	s.rest = s.skipPadding(rest[end+1:])
	if len(s.rest) > 0 && !s.endsCell(rune(s.rest[0])) {
		return cell{}, errorAt(s.line,
			`expected %q or the end of the line after the closing quote; write "" for a quote inside a cell`,
			s.delimiter)
	}
	s.line += bytes.Count(rest[:end], []byte("\n"))
	text := strings.ReplaceAll(string(rest[:end]), `""`, `"`)
	normalized := strings.ReplaceAll(text, "\r\n", "\n")
	return cell{text: normalized, isQuoted: true, hadCRLF: normalized != text}, nil
}

func (s *rowScanner) endsCell(c rune) bool { return c == rune(s.delimiter) || c == '\r' || c == '\n' }

func (s *rowScanner) skipPadding(text []byte) []byte {
	return bytes.TrimLeftFunc(text, func(c rune) bool { return unicode.IsSpace(c) && !s.endsCell(c) })
}
