package resp

import (
	"bytes"
	"strconv"
)

// readLine reads an inline command. An empty line has no arguments.
func (r *Reader) readLine() (args [][]byte, complete bool, err error) {
	line, _, complete := bytes.Cut(r.buffer[r.at:], []byte("\n"))
	if len(line) > maxLine || r.Stranger && len(line) > maxUnauthenticatedLength {
		return nil, false, &ProtocolError{"too big inline request"}
	}
	if !complete {
		return nil, false, r.reserveLine(len(line))
	}
	r.reserved = 0
	r.at += len(line) + 1
	args, balanced := SplitLine(line)
	if !balanced {
		return nil, false, &ProtocolError{"unbalanced quotes in request"}
	}
	return args, true, nil
}

// reserveLine reserves the largest buffer once an incomplete line has outgrown SmallWord.
func (r *Reader) reserveLine(length int) error {
	if length <= SmallWord || r.reserved > 0 || r.Reserve == nil {
		return nil
	}
	r.reserved = maxLine * bufferStep
	if r.Reserve(r.reserved) != nil {
		return &ProtocolError{"no memory for a long inline request"}
	}
	return nil
}

const whiteSpace = " \t\r\n\v\f\x00"

// SplitLine splits a line into arguments as Redis and redis-cli do (sdssplitargs). White space
// outside quotes separates arguments. Double quotes allow escapes such as \n and \x00, and single
// quotes allow only \'. It returns false if a quote is not closed, or if a closing quote is followed
// by anything other than white space.
func SplitLine(line []byte) (args [][]byte, balanced bool) {
	for {
		line = bytes.TrimLeft(line, whiteSpace)
		if len(line) == 0 {
			return args, true
		}
		arg := make([]byte, 0, 16)
		for len(line) > 0 && !isSpace(line[0]) {
			if quote := line[0]; quote == '"' || quote == '\'' {
				if arg, line, balanced = unquote(arg, line); !balanced {
					return nil, false
				}
				break
			}
			arg = append(arg, line[0])
			line = line[1:]
		}
		args = append(args, arg)
	}
}

func isSpace(c byte) bool { return bytes.IndexByte([]byte(whiteSpace), c) >= 0 }

// unquote appends the quoted text at the start of line to arg, and returns the rest of the line.
func unquote(arg, line []byte) (extended, rest []byte, balanced bool) {
	quote := line[0]
	for i := 1; i < len(line); i++ {
		switch c := line[i]; {
		case c == quote:
			rest = line[i+1:]
			return arg, rest, len(rest) == 0 || isSpace(rest[0])
		case c == '\\' && i+1 < len(line) && quote == '"':
			char, length := unescape(line[i+1:])
			arg = append(arg, char)
			i += length
		case c == '\\' && i+1 < len(line) && line[i+1] == quote:
			arg = append(arg, quote)
			i++
		default:
			arg = append(arg, c)
		}
	}
	return nil, nil, false
}

// unescape decodes the escape sequence that follows a backslash, and returns its length.
func unescape(text []byte) (char byte, length int) {
	if text[0] == 'x' && len(text) > 2 {
		if n, err := strconv.ParseUint(string(text[1:3]), 16, 8); err == nil {
			return byte(n), 3
		}
	}
	if i := bytes.IndexByte([]byte("nrtba"), text[0]); i >= 0 {
		return "\n\r\t\b\a"[i], 1
	}
	return text[0], 1
}
