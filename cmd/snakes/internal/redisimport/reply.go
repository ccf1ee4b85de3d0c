package redisimport

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"math"
	"strconv"
	"strings"
)

// serverError is an error reply. The connection remains usable.
type serverError string

// Error implements error.
func (e serverError) Error() string { return string(e) }

// code returns the first word, such as NOPERM.
func (e serverError) code() string {
	code, _, _ := strings.Cut(string(e), " ")
	return code
}

func (e serverError) mentions(text string) bool { return strings.Contains(string(e), text) }

var (
	// errReplyTooLarge means that a reply was discarded. The connection remains usable.
	errReplyTooLarge = errors.New("the reply is too large")
	errProtocol      = errors.New("the server does not speak the Redis protocol")
)

// replyLimit limits the memory for a reply.
type replyLimit struct {
	item  int64 // longer strings are truncated to this length
	total int64 // of all strings after truncation, counting one more byte for each
}

var smallReply = replyLimit{item: 1 << 20, total: 1 << 20}

// readReply reads one reply and returns its strings and integers, with nested arrays flattened. A null
// yields no item. The error is the first [serverError] in the reply, errReplyTooLarge, or an error
// after which the connection is unusable.
func readReply(in *bufio.Reader, limit replyLimit) (items []string, failure error) {
	for pending := int64(1); pending > 0; pending-- {
		kind, text, length, err := readHeader(in)
		switch {
		case err != nil:
			return nil, err
		case kind == '*':
			pending += max(length, 0)
			continue
		case kind == '-':
			failure = cmp.Or(failure, error(serverError(text)))
			continue
		case length < 0:
			continue
		}
		kept := min(length, limit.item)
		if limit.total -= kept + 1; limit.total < 0 {
			failure = cmp.Or(failure, errReplyTooLarge)
		}
		if failure != nil {
			items = nil
			kept = 0
		}
		if kind == '$' {
			if text, err = readBulk(in, length, kept); err != nil {
				return nil, err
			}
		}
		items = append(items, text)
	}
	if failure != nil {
		return nil, failure
	}
	return items, nil
}

// readHeader reads the first line of an element. For a string or array that follows, length is its
// length or -1 for null. Otherwise it is the length of text.
func readHeader(in *bufio.Reader) (kind byte, text string, length int64, err error) {
	line, err := in.ReadSlice('\n')
	if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
		return 0, "", 0, err
	}
	line, isLine := bytes.CutSuffix(line, []byte("\r\n"))
	if !isLine || len(line) == 0 {
		return 0, "", 0, errProtocol
	}
	switch kind = line[0]; kind {
	case '+', '-', ':':
		return kind, string(line[1:]), int64(len(line) - 1), nil
	case '$', '*':
		if length, err = strconv.ParseInt(string(line[1:]), 10, 64); err == nil && length >= -1 && length <= math.MaxUint32 {
			return kind, "", length, nil
		}
	}
	return 0, "", 0, errProtocol
}

// readBulk reads a string of the given length, and returns its first kept bytes.
func readBulk(in *bufio.Reader, length, kept int64) (string, error) {
	text := make([]byte, kept)
	if _, err := io.ReadFull(in, text); err != nil {
		return "", err
	}
	_, err := in.Discard(int(length-kept) + len("\r\n"))
	return string(text), err
}
