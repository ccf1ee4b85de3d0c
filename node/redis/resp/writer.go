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
	kind := r.Kind
	if version < 3 && resp2Substitute[kind] != 0 {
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
		case version >= 3:
			return append(out, "_\r\n"...)
		case kind == Null:
			return append(out, "$-1\r\n"...)
		}
		return append(out, "*-1\r\n"...)
	case Array:
		return appendItems(out, '*', len(r.Items), r.Items, version)
	case Map, NestedMap:
		return appendItems(out, '%', len(r.Items)/2, r.Items, version)
	case Set:
		return appendItems(out, '~', len(r.Items), r.Items, version)
	case Pairs:
		return Append(out, r.Nested(), version)
	case Push:
		return appendItems(out, '>', len(r.Items), r.Items, version)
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
	return append(append(out, r.Text...), "\r\n"...)
}

func appendItems(out []byte, kind byte, length int, items []Reply, version int) []byte {
	out = appendNumber(out, kind, int64(length))
	for _, item := range items {
		out = Append(out, item, version)
	}
	return out
}

func appendNumber(out []byte, kind byte, n int64) []byte {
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
