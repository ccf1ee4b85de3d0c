package keyfile

import (
	"bufio"
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"unicode/utf8"

	"github.com/protocol7/snakes/node/client"
)

// longLine is the length from which the collection in a line is not kept in memory.
const longLine = 2 << 20

// collectionStart matches the line that a Writer writes for a collection, up to its value.
var collectionStart = regexp.MustCompile(`^\x{FEFF}?\{"key":"[^"\\]*",(?:"(?:keep_slash|in_database)":true,)?` +
	`(?:"ends":"[^"\\]*",)?"type":"application/json; redis=(?:hash|set|zset|list|stream)","value":"`)

// Spool keeps the large collections of one export in a temporary file. It recognizes lines only as a
// [Writer] writes them, so a file that has been reformatted stays in memory. The zero value is ready
// to use, and the caller must call Close.
type Spool struct {
	file   *os.File
	size   int64
	values map[int]*io.SectionReader // by line
}

// Load is like [NewReader] for the content of in. The Reader is valid until Close. The error wraps
// [client.ErrTooLarge] if more than limit bytes would stay in memory.
func (s *Spool) Load(in io.Reader, format Format, limit int) (*Reader, error) {
	lines := bufio.NewReaderSize(in, longLine)
	var text []byte
	isExport := format == "" || format == Lines // the next line cannot be inside another JSON value
	number := 1
	for start := 0; ; {
		part, err := lines.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) && isExport && start == len(text) {
			if fields := collectionStart.Find(part); fields != nil {
				text = append(text, fields...)
				part, err = s.addValue(number, part[len(fields):], lines)
			}
		}
		text = append(text, part...)
		switch {
		case len(text) > limit:
			return nil, fmt.Errorf("%w: it has more than %d bytes; split it into smaller files",
				client.ErrTooLarge, limit)
		case errors.Is(err, io.EOF):
			return s.newReader(text, format)
		case err == nil:
			isExport = isExport && isExportLine(text[start:])
			start = len(text)
			number++
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, err
		}
	}
}

func isExportLine(line []byte) bool {
	line = bytes.Trim(line, jsonSpace+"\ufeff")
	return len(line) == 0 || bytes.HasPrefix(line, []byte(`{"key":"`)) && bytes.HasSuffix(line, []byte("}"))
}

func (s *Spool) newReader(text []byte, format Format) (*Reader, error) {
	if s.values != nil {
		format = Lines
	}
	r, err := NewReader(text, format)
	if err == nil {
		r.spooled = s.values
	}
	return r, err
}

// addValue stores the content of a JSON string that begins with start and continues in lines. It
// returns the text from the closing quote on, with the result of the ReadSlice call that read it.
func (s *Spool) addValue(line int, start []byte, lines *bufio.Reader) (rest []byte, readErr error) {
	offset := s.size
	rest = bytes.Clone(start)
	for readErr = bufio.ErrBufferFull; ; {
		hasMore := errors.Is(readErr, bufio.ErrBufferFull)
		if !hasMore && readErr != nil && !errors.Is(readErr, io.EOF) {
			return nil, readErr
		}
		n, isClosed := splitString(rest)
		if !isClosed && !hasMore {
			return nil, errorAt(line, "the value has no closing quote; the file may be truncated")
		}
		if err := s.writeUnquoted(line, rest[:n]); err != nil {
			return nil, err
		}
		if isClosed {
			s.values[line] = io.NewSectionReader(s.file, offset, s.size-offset)
			return rest[n:], readErr
		}
		var part []byte
		part, readErr = lines.ReadSlice('\n')
		rest = append(append(rest[:0], rest[n:]...), part...)
	}
}

// splitString returns the offset of the closing quote in a part of a JSON string. If there is none, it
// returns the offset of the last character, which may be incomplete.
func splitString(text []byte) (n int, isClosed bool) {
	const unit = len(`\u0000`)
	for i := 0; i < len(text); {
		n = i
		switch rest := text[i:]; {
		case rest[0] == '"':
			return i, true
		case !utf8.FullRune(rest):
			return i, false
		case rest[0] != '\\':
			_, width := utf8.DecodeRune(rest)
			i += width
		case !bytes.HasPrefix(rest, []byte(`\u`)):
			i += len(`\n`)
		case highSurrogate.Match(rest[:min(unit, len(rest))]):
			i += 2 * unit
		default:
			i += unit
		}
	}
	return n, false
}

var highSurrogate = regexp.MustCompile(`^\\u[dD][89abAB]`)

// writeUnquoted decodes a part of a JSON string and appends it to the temporary file.
func (s *Spool) writeUnquoted(line int, part []byte) error {
	text, err := jsontext.AppendUnquote(nil, fmt.Appendf(nil, `"%s"`, part))
	if !utf8.Valid(part) {
		return errorAt(line, "the value is not valid Unicode text; save the file as UTF-8")
	}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return errorAt(line, "the value is not a valid JSON string: %v", syntax.Err)
	}
	if s.file == nil {
		s.values = make(map[int]*io.SectionReader)
		s.file, err = os.CreateTemp("", "snakes-import-")
	}
	if err == nil {
		_, err = s.file.Write(text)
	}
	if err != nil {
		return fmt.Errorf("a large collection needs a temporary file (set TMPDIR): %w", err)
	}
	s.size += int64(len(text))
	return nil
}

// Close removes the temporary file.
func (s *Spool) Close() {
	if s.file != nil { // a leftover temporary file does not affect the result
		_ = s.file.Close()
		_ = os.Remove(s.file.Name())
	}
}
