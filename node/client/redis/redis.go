package redis

import (
	"bufio"
	"errors"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
)

// maxReply limits the text of a reply, and the elements of an array, so that no server can have a
// client run out of memory with one line.
const maxReply = 64 << 20

// Refusal is the text of an error reply. It begins with a code, such as ERR.
type Refusal string

// Error implements error.
func (r Refusal) Error() string { return string(r) }

// IsForNow reports whether the node had no effect on anything and asks for another try: TRYAGAIN at any
// node, LOADING at another one.
func (r Refusal) IsForNow() bool {
	return strings.HasPrefix(string(r), "TRYAGAIN ") || strings.HasPrefix(string(r), "LOADING ")
}

// ErrProtocol means that what came is no reply of version 2 of the Redis protocol. The connection
// is of no more use.
var ErrProtocol = errors.New("what the server sent is no reply of the Redis protocol")

// Conn is a connection to a server. It is of one goroutine.
type Conn struct {
	net.Conn
	reader  *bufio.Reader
	request []byte // the next one reuses its memory
	reply   []byte // likewise
}

// NewConn returns conn as a connection for commands.
func NewConn(conn net.Conn) *Conn {
	return &Conn{Conn: conn, reader: bufio.NewReaderSize(conn, 32<<10)}
}

// Do sends a command and returns its reply, as ReadReply does.
func (c *Conn) Do(words ...string) ([]byte, error) {
	c.request = AppendCommand(c.request[:0], words...)
	if _, err := c.Write(c.request); err != nil {
		return nil, err
	}
	return c.ReadReply()
}

// AppendCommand appends a command to out, as an array of its words.
func AppendCommand(out []byte, words ...string) []byte {
	out = append(strconv.AppendInt(append(out, '*'), int64(len(words)), 10), "\r\n"...)
	for _, word := range words {
		out = append(strconv.AppendInt(append(out, '$'), int64(len(word)), 10), "\r\n"...)
		out = append(append(out, word...), "\r\n"...)
	}
	return out
}

// ReadReply reads a reply and returns its text, or nil if there is no value. The text of an array
// is that of its elements, each with a space after it. An error reply is returned as a [Refusal];
// after any other error the connection is of no more use. The text is valid until the next call.
func (c *Conn) ReadReply() ([]byte, error) {
	kind, text, length, err := c.readLine()
	if err != nil || kind != '*' {
		return text, err
	}
	var all []byte
	for range length {
		kind, text, _, err := c.readLine()
		if err == nil && kind == '*' {
			err = ErrProtocol // no command that this package is for answers so
		}
		if err != nil {
			return nil, err
		}
		all = append(append(all, text...), ' ')
	}
	return all, nil
}

// readLine reads a reply, but only the length of an array.
func (c *Conn) readLine() (kind byte, text []byte, length int, err error) {
	line, err := c.reader.ReadSlice('\n')
	switch {
	case errors.Is(err, bufio.ErrBufferFull):
		return 0, nil, 0, ErrProtocol
	case err != nil:
		return 0, nil, 0, err
	case len(line) < 3 || line[len(line)-2] != '\r':
		return 0, nil, 0, ErrProtocol
	}
	kind = line[0]
	text = line[1 : len(line)-2]
	switch kind {
	case '+', ':':
		c.reply = append(c.reply[:0], text...)
		return kind, c.reply, 0, nil
	case '-':
		return kind, nil, 0, Refusal(text)
	}
	length, err = strconv.Atoi(string(text))
	switch {
	case err != nil || length < -1 || length > maxReply || kind != '$' && kind != '*':
		return kind, nil, 0, ErrProtocol
	case length == -1 || kind == '*':
		return kind, nil, max(0, length), nil
	}
	c.reply = slices.Grow(c.reply[:0], length+2)[:length+2]
	if _, err = io.ReadFull(c.reader, c.reply); err != nil {
		return kind, nil, 0, err
	}
	return kind, c.reply[:length], 0, nil
}
