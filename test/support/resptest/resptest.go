package resptest

import (
	"bufio"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// Reply is a reply as it appears on the wire.
type Reply struct {
	// Kind is the first byte, such as '$'.
	Kind byte
	// Null is set for the null of RESP3, and for the null string and null array of RESP2.
	Null bool
	// Text is the content of a string, or the rest of the line for an integer, an error and so on.
	Text string
	// Items holds the elements of an aggregate, and is nil for other replies. The keys and values
	// of a map alternate.
	Items []Reply
}

// String formats the reply, including its type, for test failures.
func (r Reply) String() string {
	switch {
	case r.Null:
		return fmt.Sprintf("%c(null)", r.Kind)
	case r.Items != nil:
		return fmt.Sprintf("%c%v", r.Kind, r.Items)
	}
	return fmt.Sprintf("%c%q", r.Kind, r.Text)
}

// Read reads one reply. An error reply is returned as a Reply of the kind '-', not as an error.
func Read(in *bufio.Reader) (Reply, error) {
	line, err := in.ReadString('\n')
	if err != nil {
		return Reply{}, err
	}
	header, isComplete := strings.CutSuffix(line, "\r\n")
	if !isComplete || header == "" {
		return Reply{}, fmt.Errorf("invalid reply %q", line)
	}
	kind := header[0]
	switch kind {
	case '+', '-', ':', ',', '#', '(', '_':
		return Reply{Kind: kind, Null: kind == '_', Text: header[1:]}, nil
	}
	length, err := strconv.Atoi(header[1:])
	switch {
	case err != nil || length < -1 || !strings.Contains("$=*~>%", header[:1]):
		return Reply{}, fmt.Errorf("invalid reply %q", line)
	case length == -1:
		return Reply{Kind: kind, Null: true}, nil
	case kind == '$' || kind == '=':
		return readString(in, kind, length)
	case kind == '%':
		length *= 2
	}
	items := make([]Reply, length)
	for i := range items {
		if items[i], err = Read(in); err != nil {
			return Reply{}, err
		}
	}
	return Reply{Kind: kind, Items: items}, nil
}

func readString(in *bufio.Reader, kind byte, length int) (Reply, error) {
	data := make([]byte, length+len("\r\n"))
	if _, err := io.ReadFull(in, data); err != nil {
		return Reply{}, err
	}
	if string(data[length:]) != "\r\n" {
		return Reply{}, fmt.Errorf("a string of %d bytes is followed by %q", length, data[length:])
	}
	return Reply{Kind: kind, Text: string(data[:length])}, nil
}
