package redis

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
)

var (
	// ErrProtocol means that the server sent something other than a RESP2 reply.
	ErrProtocol = errors.New("the server does not speak the Redis protocol")
	// ErrTooLarge means that a reply exceeded Limit.Total and was discarded.
	ErrTooLarge = errors.New("the reply is too large")
)

// ServerError is an error reply from the server. It starts with an error code, such as ERR.
type ServerError string

// Error implements error.
func (r ServerError) Error() string { return string(r) }

// Code returns the error code, which is the first word of the reply.
func (r ServerError) Code() string {
	code, _, _ := strings.Cut(string(r), " ")
	return code
}

// Contains reports whether the reply contains text.
func (r ServerError) Contains(text string) bool { return strings.Contains(string(r), text) }

// IsRetryable reports whether the command had no effect and can be retried: on any node after
// TRYAGAIN, and on another node after LOADING.
func (r ServerError) IsRetryable() bool { return r.Code() == "TRYAGAIN" || r.Code() == "LOADING" }

// Limit bounds the memory used for one reply.
type Limit struct {
	// Item is the length to which longer values are truncated.
	Item int64
	// Total is the maximum size of all values after truncation. Each value and each null counts one
	// additional byte.
	Total int64
}

// Kind is the type of an [Element].
type Kind uint8

const (
	// Value is a simple string, a bulk string or an integer.
	Value Kind = iota
	// Null is a null bulk string or a null array.
	Null
	// Array is the header of an array. The array's elements follow it.
	Array
)

// Element is one part of a reply.
type Element struct {
	Kind Kind
	// Text is the content of a Value. It is valid only until the next element is read.
	Text []byte
}

// Reader parses RESP2 replies. It is not safe for concurrent use.
type Reader struct {
	in   *bufio.Reader
	bulk []byte // reused for each bulk string
}

// NewReader returns a Reader for in. A line that does not fit in the buffer of in is a protocol
// error. Bulk strings may be longer than the buffer.
func NewReader(in *bufio.Reader) *Reader { return &Reader{in: in} }

// Walk reads one reply and calls visit for each of its elements, in depth-first order.
//
// If the reply contains an error or exceeds the limit, Walk discards the rest of it and returns a
// [Refusal] or [ErrTooLarge], whichever came first. If visit returns an error, Walk returns that
// error immediately and leaves the rest of the reply unread.
func (r *Reader) Walk(limit Limit, visit func(Element) error) error {
	var failure error
	// A counter replaces recursion, so that deeply nested arrays need no stack.
	for pending := int64(1); pending > 0; pending-- {
		marker, text, length, err := r.readHeader()
		if err != nil {
			return err
		}
		if marker == '-' {
			failure = cmp.Or(failure, error(ServerError(text)))
			continue
		}
		kind := Value
		kept := min(length, limit.Item)
		switch {
		case length < 0:
			kind = Null
			limit.Total--
		case marker == '*':
			kind = Array
			pending += length
		default:
			limit.Total -= kept + 1
		}
		if limit.Total < 0 {
			failure = cmp.Or(failure, ErrTooLarge)
		}
		if failure != nil || kind != Value {
			kept = 0
		}
		if kind == Value && marker == '$' {
			if text, err = r.readBulk(length, kept); err != nil {
				return err
			}
		}
		if failure != nil {
			continue
		}
		if err := visit(Element{Kind: kind, Text: text[:kept]}); err != nil {
			return err
		}
	}
	return failure
}

// ReadStrings reads one reply and returns its values. Nested arrays are flattened, and nulls are
// omitted. The errors are those of [Reader.Walk].
func (r *Reader) ReadStrings(limit Limit) ([]string, error) {
	var values []string
	err := r.Walk(limit, func(e Element) error {
		if e.Kind == Value {
			values = append(values, string(e.Text))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return values, nil
}

// readHeader reads the first line of an element, which starts with the type marker. For a bulk
// string or an array, length is the declared length, or -1 for null. For the other types, text is
// the rest of the line and length is its length.
func (r *Reader) readHeader() (marker byte, text []byte, length int64, err error) {
	line, err := r.in.ReadSlice('\n')
	if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
		return 0, nil, 0, err
	}
	line, isComplete := bytes.CutSuffix(line, []byte("\r\n"))
	if !isComplete || len(line) == 0 {
		return 0, nil, 0, ErrProtocol
	}
	marker = line[0]
	text = line[1:]
	switch marker {
	case '+', '-', ':':
		return marker, text, int64(len(text)), nil
	case '$', '*':
		length, err = strconv.ParseInt(string(text), 10, 64)
		if err == nil && length >= -1 && length <= math.MaxUint32 {
			return marker, nil, length, nil
		}
	}
	return 0, nil, 0, ErrProtocol
}

// readBulk consumes a bulk string of the given length, and returns its first kept bytes.
func (r *Reader) readBulk(length, kept int64) ([]byte, error) {
	r.bulk = slices.Grow(r.bulk[:0], int(kept))[:kept]
	if _, err := io.ReadFull(r.in, r.bulk); err != nil {
		return nil, err
	}
	if _, err := r.in.Discard(int(length - kept)); err != nil {
		return nil, err
	}
	terminator, err := r.in.Peek(2)
	if err != nil {
		return nil, err
	}
	if string(terminator) != "\r\n" {
		return nil, ErrProtocol
	}
	_, err = r.in.Discard(2)
	return r.bulk, err
}
