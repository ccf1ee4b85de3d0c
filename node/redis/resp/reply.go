package resp

import "fmt"

// Kind is the type of a [Reply], one of those that version 3 of the protocol has.
type Kind uint8

const (
	// Status is a short text such as "OK", without line breaks.
	Status Kind = iota + 1
	// Error is the text of an error, which begins with its code: "ERR syntax error".
	Error
	// Integer has its number in Reply.Integer.
	Integer
	// Bulk is any bytes.
	Bulk
	// Null is the absence of a value. Version 2 writes it as a missing bulk string.
	Null
	// NullArray is the absence of an array, as EXEC answers when it did nothing. Version 3 does not
	// tell it from Null.
	NullArray
	// Array has its elements in Reply.Items.
	Array
	// Map has its keys and values by turns in Reply.Items. Version 2 writes it as an array.
	Map
	// Set has its elements in Reply.Items. Version 2 writes it as an array.
	Set
	// Double has the decimal digits of its number in Reply.Text. Version 2 writes it as a bulk string.
	Double
	// Boolean is true if Reply.Integer is 1. Version 2 writes it as an integer.
	Boolean
	// BigNumber has its decimal digits in Reply.Text. Version 2 writes it as a bulk string.
	BigNumber
	// Verbatim is text for people, as INFO answers. Version 2 writes it as a bulk string.
	Verbatim
	// Push is an out-of-band message with its elements in Reply.Items. Version 2 writes it as an array.
	Push
)

// Reply is the answer to one command, independent of the version of the protocol.
//
// Text and Items are not changed once the reply is made, because they may be shared.
type Reply struct {
	Kind    Kind
	Integer int64
	Text    []byte
	Items   []Reply
}

// OK is the answer of most commands that have nothing to say.
var OK = Reply{Kind: Status, Text: []byte("OK")}

// Errorf returns an error. The text begins with a code in capitals, which client libraries look at:
// "ERR" if there is no better one. Line breaks become spaces, since an error is one line.
func Errorf(format string, args ...any) Reply {
	return Reply{Kind: Error, Text: oneLine(fmt.Appendf(nil, format, args...))}
}

// StatusText returns a status. Line breaks become spaces, since a status is one line.
func StatusText(text string) Reply { return Reply{Kind: Status, Text: oneLine([]byte(text))} }

func oneLine(text []byte) []byte {
	for i, c := range text {
		if c == '\r' || c == '\n' {
			text[i] = ' '
		}
	}
	return text
}

// Number returns an integer.
func Number(n int64) Reply { return Reply{Kind: Integer, Integer: n} }

// OneIf returns 1 for true and 0 for false, which is how commands say whether they did something.
func OneIf(is bool) Reply {
	if is {
		return Number(1)
	}
	return Number(0)
}

// Value returns a bulk string that shares its bytes with text.
func Value(text []byte) Reply { return Reply{Kind: Bulk, Text: text} }

// List returns an array of items.
func List(items ...Reply) Reply { return Reply{Kind: Array, Items: items} }
