package redisjson

import (
	"bytes"
	"encoding/base64"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// pieceBytes is how much of a string is encoded at a time. It is a multiple of 3, so that Base64 needs no padding.
const pieceBytes = 3 << 8

// Outcome classifies the reply to a command.
type Outcome int

// The outcomes from Unserved on mean that the node could not serve a valid command.
const (
	Succeeded   Outcome = iota
	Invalid             // an error that Redis would return too
	Unserved            // nothing was written, because of a limit or the token's scope
	NoSpace             // nothing was written, because memory or a size limit is exhausted
	Failed              // nothing was written, because of a fault that a retry does not resolve
	Overloaded          // nothing was written, and the client should retry later
	Unavailable         // nothing was written, and the client should retry on another node
	Unknown             // the command may have written
)

// Result is the reply to a command with its outcome.
type Result struct {
	resp.Reply
	Outcome Outcome
}

// Sink receives the body of a response.
type Sink interface {
	// Send sends the next part. outcome is that of the whole request, and is the same in each call.
	Send(outcome Outcome, part []byte, isLast bool) error
	// Flush writes the parts to the socket.
	Flush() error
}

// Response encodes results. Call either Single, or Element for each result, and then Close.
type Response struct {
	Sink Sink
	// IsBase64 encodes all strings in Base64.
	IsBase64 bool
	// Elements counts the calls of Element.
	Elements int
	// Err is the first error of Sink. Later output is discarded.
	Err error

	outcome Outcome
	out     []byte
}

// Single makes result the whole response.
func (r *Response) Single(result Result) {
	r.outcome = result.Outcome
	r.addResult(result)
}

// Element adds result to the array that is the response.
func (r *Response) Element(result Result) {
	if r.Elements == 0 {
		r.add("[")
	} else {
		r.add(",")
	}
	r.Elements++
	r.addResult(result)
}

// Close sends the rest of the response, and returns Err.
func (r *Response) Close() error {
	if r.Elements > 0 {
		r.add("]")
	}
	r.add("\n")
	r.send(true)
	return r.Err
}

func (r *Response) send(isLast bool) {
	if r.Err == nil {
		r.Err = r.Sink.Send(r.outcome, r.out, isLast)
	}
	r.out = r.out[:0]
}

func (r *Response) sendIfFull() {
	if len(r.out) >= backpressure.SmallBody {
		r.send(false)
	}
}

func (r *Response) add(text string) {
	r.sendIfFull()
	r.out = append(r.out, text...)
}

func (r *Response) addResult(result Result) {
	switch {
	case result.Kind == resp.Error:
		r.add(`{"error":`)
		r.addString(bytes.ToValidUTF8(result.Text, []byte("?")), appendEscaped)
		if result.Outcome == Unknown {
			r.add(`,"written":"unknown"`)
		} else if result.Outcome >= Unserved {
			r.add(`,"written":false`)
		}
	case result.Kind == resp.Status && string(result.Text) == "OK": // the libraries expect no Base64 here
		r.add(`{"result":"OK"`)
	default:
		r.add(`{"result":`)
		r.addValue(result.Reply)
	}
	r.add("}")
}

// addValue adds reply in the shape that it has in RESP2.
func (r *Response) addValue(reply resp.Reply) {
	switch reply.Kind {
	case resp.Error:
		r.addResult(Result{reply, Invalid})
	case resp.Null, resp.NullArray:
		r.add("null")
	case resp.Integer, resp.Boolean:
		r.out = strconv.AppendInt(r.out, reply.Integer, 10)
	case resp.NestedMap:
		r.addValue(reply.Nested())
	case resp.Array, resp.Map, resp.Set, resp.Pairs:
		r.add("[")
		for i, item := range reply.Items {
			if i > 0 {
				r.add(",")
			}
			r.addValue(item)
		}
		r.add("]")
	default:
		r.addText(reply.Text)
	}
}

func (r *Response) addText(text []byte) {
	switch {
	case r.IsBase64:
		r.addString(text, base64.StdEncoding.AppendEncode)
	case utf8.Valid(text):
		r.addString(text, appendEscaped)
	default:
		r.add(`{"base64":`)
		r.addString(text, base64.StdEncoding.AppendEncode)
		r.add("}")
	}
}

// addString encodes text in pieces, because JSON can make it six times as long.
func (r *Response) addString(text []byte, encode func(out, piece []byte) []byte) {
	r.add(`"`)
	for piece := range slices.Chunk(text, pieceBytes) {
		r.sendIfFull()
		r.out = encode(r.out, piece)
	}
	r.add(`"`)
}

// appendEscaped appends a piece of a JSON string, which may end in the middle of a character.
func appendEscaped(out, piece []byte) []byte {
	const hex = "0123456789abcdef"
	for _, c := range piece {
		switch {
		case c == '"', c == '\\':
			out = append(out, '\\', c)
		case c >= ' ':
			out = append(out, c)
		case c == '\n':
			out = append(out, `\n`...)
		default:
			out = append(out, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		}
	}
	return out
}
