package load

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http/httputil"
	"strconv"
)

// maxExample is how many bytes of an error response are kept for Result.Example.
const maxExample = 200

// errMalformed means that the server sent something other than an HTTP/1.1 response.
var errMalformed = errors.New("malformed response")

// statusError is a response with a status other than 2xx.
type statusError struct {
	status int
	body   []byte // truncated to maxExample
}

// Error implements error.
func (e *statusError) Error() string { return fmt.Sprintf("%d: %s", e.status, bytes.TrimSpace(e.body)) }

// head holds the status and the headers that determine where a response ends.
type head struct {
	status  int
	length  int64 // of the body; -1 if unknown
	chunked bool
	last    bool // the connection closes after this response
}

// readResponse consumes one response. last reports whether the connection must be closed, which is
// always the case after an error other than a *statusError.
func readResponse(r *bufio.Reader) (last bool, err error) {
	h, err := readHead(r)
	for err == nil && h.status < 200 { // such as 100 Continue
		h, err = readHead(r)
	}
	if err != nil {
		return true, err
	}
	return readRest(r, h)
}

// readRest is the part of readResponse that follows the headers.
func readRest(r *bufio.Reader, h head) (last bool, err error) {
	var failure *statusError
	if h.status > 299 {
		failure = &statusError{status: h.status}
	}
	if err := readBody(r, h, failure); err != nil {
		return true, err
	}
	if failure != nil {
		return h.last, failure
	}
	return h.last, nil
}

func readHead(r *bufio.Reader) (head, error) {
	h := head{length: -1}
	line, err := readLine(r)
	if err != nil {
		return h, err
	}
	// "HTTP/1.1 200 OK"
	if len(line) < 12 || !bytes.HasPrefix(line, []byte("HTTP/1.")) || line[8] != ' ' {
		return h, errMalformed
	}
	h.status, err = strconv.Atoi(string(line[9:12]))
	if err != nil || h.status < 100 {
		return h, errMalformed
	}
	h.last = line[7] == '0'
	for {
		line, err := readLine(r)
		if err != nil || len(line) == 0 {
			h.last = h.last || h.length < 0 && !h.chunked && h.hasBody()
			return h, err
		}
		name, value, found := bytes.Cut(line, []byte(":"))
		value = bytes.TrimSpace(value)
		switch {
		case !found:
			return h, errMalformed
		case bytes.EqualFold(name, []byte("Content-Length")):
			h.length, err = strconv.ParseInt(string(value), 10, 64)
			if err != nil || h.length < 0 {
				return h, errMalformed
			}
		case bytes.EqualFold(name, []byte("Transfer-Encoding")):
			h.chunked = bytes.EqualFold(value, []byte("chunked"))
		case bytes.EqualFold(name, []byte("Connection")):
			h.last = h.last || bytes.EqualFold(value, []byte("close"))
		}
	}
}

// hasBody reports whether a response to a method other than HEAD has a body (RFC 9112, section
// 6.3).
func (h head) hasBody() bool { return h.status >= 200 && h.status != 204 && h.status != 304 }

// readBody consumes the body. If failure is not nil, the start of the body is stored in it.
func readBody(r *bufio.Reader, h head, failure *statusError) error {
	switch {
	case !h.hasBody():
		return nil
	case h.chunked:
		if err := readAll(httputil.NewChunkedReader(r), failure); err != nil {
			return err
		}
		for { // skip the trailers and the final empty line
			if line, err := readLine(r); err != nil || len(line) == 0 {
				return err
			}
		}
	case h.length < 0:
		return readAll(r, failure)
	}
	begin := 0
	if failure != nil {
		begin = int(min(h.length, maxExample))
		failure.body = make([]byte, begin)
		if _, err := io.ReadFull(r, failure.body); err != nil {
			return err
		}
	}
	_, err := r.Discard(int(h.length) - begin)
	return err
}

// readAll is readBody for a body that is read until EOF.
func readAll(body io.Reader, failure *statusError) error {
	if failure != nil {
		begin, err := io.ReadAll(io.LimitReader(body, maxExample))
		if err != nil {
			return err
		}
		failure.body = begin
	}
	_, err := io.Copy(io.Discard, body)
	return err
}

// readLine returns the next line without its line ending. It is valid until the next read.
func readLine(r *bufio.Reader) ([]byte, error) {
	line, err := r.ReadSlice('\n')
	if err != nil {
		if errors.Is(err, bufio.ErrBufferFull) {
			err = errMalformed
		}
		return nil, err
	}
	return bytes.TrimRight(line, "\r\n"), nil
}
