package resp

import "strconv"

// resp2Substitute maps the kinds that only RESP3 has to the kinds as which RESP2 encodes them.
var resp2Substitute = [...]Kind{
	Map:       Array,
	Set:       Array,
	Double:    Bulk,
	Boolean:   Integer,
	BigNumber: Bulk,
	Verbatim:  Bulk,
	Push:      Array,
	Pairs:     Array,
	NestedMap: Pairs,
}

// Append appends the encoding of r in the given protocol version, 2 or 3.
func Append(out []byte, r Reply, version int) []byte {
	e := Encoder{Version: version}
	return e.Append(out, &r)
}

// FullBuffer is the length above which an Encoder spills its buffer.
const FullBuffer = 64 << 10

// Encoder encodes replies, and can divide them into parts instead of copying them to one growing buffer.
type Encoder struct {
	// Version is that of the protocol, 2 or 3.
	Version int
	// Spill, unless nil, takes over the next two parts of the output, and returns an empty buffer for what follows.
	// Either text is a bulk string that is longer than SmallWord, or it is nil and out is longer than FullBuffer.
	Spill func(out, text []byte) []byte
}

// Append appends the encoding of r to out, and returns the buffer that holds its end.
func (e *Encoder) Append(out []byte, r *Reply) []byte {
	if len(out) > FullBuffer && e.Spill != nil {
		out = e.Spill(out, nil)
	}
	kind := r.Kind
	if e.Version < 3 && resp2Substitute[kind] != 0 {
		kind = resp2Substitute[kind]
	}
	switch kind {
	case Status:
		return appendLine(out, '+', r.Text)
	case Error:
		return appendLine(out, '-', r.Text)
	case Integer:
		return appendNumber(out, ':', r.Integer)
	case Null, NullArray:
		switch {
		case e.Version >= 3:
			return append(out, "_\r\n"...)
		case kind == Null:
			return append(out, "$-1\r\n"...)
		}
		return append(out, "*-1\r\n"...)
	case Array:
		return e.appendItems(out, '*', len(r.Items), r.Items)
	case Map, NestedMap:
		return e.appendItems(out, '%', len(r.Items)/2, r.Items)
	case Set:
		return e.appendItems(out, '~', len(r.Items), r.Items)
	case Pairs:
		out = appendNumber(out, '*', int64(len(r.Items)/2))
		for i := 2; i <= len(r.Items); i += 2 {
			out = e.appendItems(out, '*', 2, r.Items[i-2:i])
		}
		return out
	case Push:
		return e.appendItems(out, '>', len(r.Items), r.Items)
	case Boolean:
		return appendLine(out, '#', []byte{"ft"[r.Integer&1]})
	case Double:
		return appendLine(out, ',', r.Text)
	case BigNumber:
		return appendLine(out, '(', r.Text)
	case Verbatim:
		out = appendNumber(out, '=', int64(len(r.Text)+len("txt:")))
		return append(append(append(out, "txt:"...), r.Text...), "\r\n"...)
	}
	out = appendNumber(out, '$', int64(len(r.Text)))
	if len(r.Text) > SmallWord && e.Spill != nil { // a shorter one may be in the buffer of a Reader
		return append(e.Spill(out, r.Text), "\r\n"...)
	}
	return append(append(out, r.Text...), "\r\n"...)
}

func (e *Encoder) appendItems(out []byte, kind byte, length int, items []Reply) []byte {
	out = appendNumber(out, kind, int64(length))
	for i := range items {
		out = e.Append(out, &items[i])
	}
	return out
}

func appendNumber(out []byte, kind byte, n int64) []byte {
	switch { // most lengths have one or two digits
	case uint64(n) < 10:
		return append(out, kind, '0'+byte(n), '\r', '\n')
	case uint64(n) < 100:
		return append(out, kind, '0'+byte(n/10), '0'+byte(n%10), '\r', '\n')
	}
	return append(strconv.AppendInt(append(out, kind), n, 10), "\r\n"...)
}

// appendLine appends text as one line. It replaces line breaks, for example in a command name that
// an error quotes, because the client would parse the text after them as another reply.
func appendLine(out []byte, kind byte, text []byte) []byte {
	start := len(out) + 1
	out = append(append(out, kind), text...)
	oneLine(out[start:])
	return append(out, "\r\n"...)
}
