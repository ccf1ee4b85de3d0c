package resp

import "fmt"

// Kind is the type of a [Reply]. The kinds are those of RESP3.
type Kind uint8

const (
	// Status is a short text such as "OK", without line breaks.
	Status Kind = iota + 1
	// Error is a message that starts with an error code, such as "ERR syntax error".
	Error
	// Integer has its number in Reply.Integer.
	Integer
	// Bulk is a binary-safe string.
	Bulk
	// Null is the absence of a value. RESP2 encodes it as a null bulk string.
	Null
	// NullArray is the absence of an array, which EXEC returns if a watched key has changed. RESP3
	// encodes it as Null.
	NullArray
	// Array has its elements in Reply.Items.
	Array
	// Map has alternating keys and values in Reply.Items. RESP2 encodes it as an array.
	Map
	// Set has its elements in Reply.Items. RESP2 encodes it as an array.
	Set
	// Double has the decimal digits of its number in Reply.Text. RESP2 encodes it as a bulk string.
	Double
	// Boolean is true if Reply.Integer is 1. RESP2 encodes it as an integer.
	Boolean
	// BigNumber has its decimal digits in Reply.Text. RESP2 encodes it as a bulk string.
	BigNumber
	// Verbatim is human-readable text, such as the reply to INFO. RESP2 encodes it as a bulk string.
	Verbatim
	// Push is an out-of-band message with its elements in Reply.Items. RESP2 encodes it as an array.
	Push
	// Pairs has alternating names and values in Reply.Items. RESP3 encodes it as an array of two-element
	// arrays, and RESP2 as a flat array.
	Pairs
	// NestedMap is a Map that RESP2 encodes as an array of two-element arrays. XREAD returns it.
	NestedMap
)

// Class is the cause of an error reply. All classes but Invalid mean that the node could not serve a valid command,
// even if that is not worth logging as a failure.
type Class uint8

// From Denied on, the command has had no effect, unless it is a script.
const (
	Invalid     Class = iota // an error that Redis would return too; also the class of all other replies
	Unserved                 // a limit or a fault, after which a write may have taken effect
	Denied                   // the token's permissions, or a limit on the size of the command
	NoSpace                  // memory or a quota is exhausted
	Overloaded               // the client should retry later
	Unavailable              // the client should retry on another node
)

// Reply is the reply to one command, independent of the protocol version.
//
// Text and Items may be shared and must not be modified.
type Reply struct {
	Kind Kind
	// IsFailure marks an error that the node or the cluster has caused, not the client. It is not sent.
	IsFailure bool
	// Class is why a command has failed. It is not sent.
	Class Class
	// Lacks is the missing feature that caused an error. It is also set on the reply of a script that
	// caught such an error. It is not sent.
	Lacks   Feature
	Integer int64
	Text    []byte
	Items   []Reply
}

// OK is the reply of commands that have no result.
var OK = Reply{Kind: Status, Text: []byte("OK")}

// Errorf returns an error reply. The text must start with an upper-case code, usually "ERR", which
// client libraries use to classify errors. Line breaks are replaced by spaces.
func Errorf(format string, args ...any) Reply {
	return Reply{Kind: Error, Text: oneLine(fmt.Appendf(nil, format, args...))}
}

// Unservedf is Errorf for a valid command that the node could not serve.
func Unservedf(format string, args ...any) Reply { return Errorf(format, args...).As(Unserved) }

// As returns r with the given class.
func (r Reply) As(class Class) Reply {
	r.Class = class
	return r
}

// StatusText returns a status reply. Line breaks are replaced by spaces.
func StatusText(text string) Reply { return Reply{Kind: Status, Text: oneLine([]byte(text))} }

func oneLine(text []byte) []byte {
	for i, c := range text {
		if c == '\r' || c == '\n' {
			text[i] = ' '
		}
	}
	return text
}

// Number returns an integer reply.
func Number(n int64) Reply { return Reply{Kind: Integer, Integer: n} }

// OneIf returns 1 for true and 0 for false, which is how commands report whether they had an effect.
func OneIf(condition bool) Reply {
	if condition {
		return Number(1)
	}
	return Number(0)
}

// Value returns a bulk string that shares its bytes with text.
func Value(text []byte) Reply { return Reply{Kind: Bulk, Text: text} }

// Nested returns a reply of the kind Pairs or NestedMap as an array of two-element arrays.
func (r Reply) Nested() Reply {
	pairs := make([]Reply, len(r.Items)/2)
	for i := range pairs {
		pairs[i] = List(r.Items[2*i : 2*i+2]...)
	}
	return List(pairs...)
}

// List returns an array of items.
func List(items ...Reply) Reply { return Reply{Kind: Array, Items: items} }
