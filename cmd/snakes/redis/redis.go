package redis

import (
	"bufio"
	"net"
	"strconv"
)

// connLimit bounds the replies of a Conn. Item equals Total, so a value that would be truncated
// fails with ErrTooLarge instead.
var connLimit = Limit{Item: 64 << 20, Total: 64 << 20}

// Conn is a connection to a server. It is not safe for concurrent use.
type Conn struct {
	net.Conn
	reader  *Reader
	request []byte // reused for each command
}

// NewConn wraps an established connection.
func NewConn(conn net.Conn) *Conn {
	return &Conn{Conn: conn, reader: NewReader(bufio.NewReaderSize(conn, 32<<10))}
}

// Do sends a command and returns its reply, as [Conn.ReadReply] does.
func (c *Conn) Do(args ...string) ([]byte, error) {
	c.request = AppendCommand(c.request[:0], args...)
	if _, err := c.Write(c.request); err != nil {
		return nil, err
	}
	return c.ReadReply()
}

// ReadReply reads a reply of up to 64 MiB and returns its text, or nil for a null or an empty
// array. The text of an array consists of its elements, each followed by a space. Nested arrays are
// not supported, and fail with [ErrProtocol]. The other errors are those of [Reader.Walk]. The text
// is valid until the next call.
func (c *Conn) ReadReply() ([]byte, error) {
	var text []byte
	inArray := false
	err := c.reader.Walk(connLimit, func(e Element) error {
		switch {
		case e.Kind == Array && inArray:
			return ErrProtocol
		case e.Kind == Array:
			inArray = true
		case inArray:
			text = append(text, e.Text...)
			text = append(text, ' ')
		case e.Kind == Value && len(e.Text) == 0:
			text = []byte{} // nil would mean null
		case e.Kind == Value:
			text = e.Text // no other element follows, so it stays valid
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return text, nil
}

// AppendCommand appends a command to out, encoded as an array of bulk strings.
func AppendCommand(out []byte, args ...string) []byte {
	out = appendHeader(out, '*', len(args))
	for _, arg := range args {
		out = appendHeader(out, '$', len(arg))
		out = append(out, arg...)
		out = append(out, "\r\n"...)
	}
	return out
}

func appendHeader(out []byte, marker byte, length int) []byte {
	out = append(out, marker)
	out = strconv.AppendInt(out, int64(length), 10)
	return append(out, "\r\n"...)
}
