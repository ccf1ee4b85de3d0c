package load

import (
	"bytes"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// Op is the operation that a load performs on its keys.
type Op int

// The operations. Mix is 95 % Get and 5 % Put.
const (
	Put Op = iota
	Get
	Delete
	Mix
)

// String implements fmt.Stringer.
func (o Op) String() string {
	return [...]string{"PUT", "GET", "DELETE", "MIX"}[o]
}

// largeBody is the smallest body that is sent with "Expect: 100-continue".
const largeBody = 64 << 10

// Message is one HTTP request. ContentType applies only if there is a Body.
type Message struct {
	Method, Target, ContentType string
	Body                        []byte
	// ExpectContinue sends "Expect: 100-continue", and holds Body back until the server asks for
	// it. Every HTTP/1.1 server must support this (RFC 9110, section 10.1.1).
	ExpectContinue bool
}

// Format adapts a load to a key-value API. It returns the request for op, which is never Mix. The
// key must appear verbatim in Target. value applies only to Put.
type Format func(op Op, key string, value []byte) Message

// Snakes returns the Format of the snakes API. read and write are consistency levels, such as "1"
// or "quorum". An empty level selects the default.
func Snakes(read, write string) Format {
	level := func(name, text string) string {
		if text == "" {
			return ""
		}
		return "?" + name + "=" + url.QueryEscape(text)
	}
	return func(op Op, key string, value []byte) Message {
		switch op {
		case Get:
			return Message{Method: http.MethodGet, Target: "/" + key + level("r", read)}
		case Delete:
			return Message{Method: http.MethodDelete, Target: "/" + key + level("w", write)}
		default:
			return Message{
				Method: http.MethodPut, Target: "/" + key + level("w", write),
				ContentType: "application/octet-stream", Body: value, ExpectContinue: len(value) >= largeBody,
			}
		}
	}
}

// request is a serialized request. digits is the slice of bytes that holds the key's number. body
// is set if the body is held back until "100 Continue".
type request struct {
	bytes, digits, body []byte
}

// newRequest serializes message for server. message must be the request for key number 0.
func newRequest(server *url.URL, message Message, prefix, token string) request {
	var b bytes.Buffer
	if !message.ExpectContinue {
		b.Grow(512 + len(message.Body))
	}
	b.WriteString(message.Method + " " + server.Path)
	at := b.Len() + strings.LastIndex(message.Target, KeyName(prefix, 0)) + len(prefix)
	b.WriteString(message.Target + " HTTP/1.1\r\nHost: " + server.Host + "\r\n")
	if token != "" {
		b.WriteString("Authorization: Bearer " + token + "\r\n")
	}
	if message.Body != nil {
		b.WriteString("Content-Type: " + message.ContentType + "\r\n" +
			"Content-Length: " + strconv.Itoa(len(message.Body)) + "\r\n")
	}
	if message.ExpectContinue {
		b.WriteString("Expect: 100-continue\r\n")
	}
	b.WriteString("\r\n")
	q := request{body: message.Body}
	if !message.ExpectContinue {
		b.Write(message.Body)
		q.body = nil
	}
	q.bytes = b.Bytes()
	q.digits = q.bytes[at : at+keyDigits]
	return q
}
