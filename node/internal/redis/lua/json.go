package lua

import (
	"math"
	"strconv"
	"strings"
)

// jsonLibrary returns the encode, decode and null members of Lua CJSON. It does not use package
// encoding/json, which alters strings that are not valid UTF-8.
func jsonLibrary() *Table {
	t := &Table{}
	t.Set("encode", Native(jsonEncode))
	t.Set("decode", Native(jsonDecode))
	t.Set("null", Null)
	t.Freeze()
	return t
}

// maxJSONDepth limits the nesting of arrays and objects.
const maxJSONDepth = 1000

func jsonEncode(c Call) []Value {
	if len(c.Args) != 1 {
		c.failArg(0, "expected 1 argument")
	}
	w := &jsonWriter{Call: c, machine: c.Machine}
	w.value(c.Args[0])
	return one(w.String())
}

type jsonWriter struct {
	Call
	buffer
	depth int
}

func (w *jsonWriter) value(v Value) {
	switch v := v.(type) {
	case nil:
		w.write("null")
	case bool:
		w.write(strconv.FormatBool(v))
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			w.Failf("Cannot serialise number: must not be NaN or Inf")
		}
		w.write(formatNumber(v))
	case string:
		w.string(v)
	case *Table:
		if w.depth++; w.depth > maxJSONDepth {
			w.Failf("Cannot serialise, excessive nesting (%d)", w.depth)
		}
		if length := w.arrayLength(v); length > 0 {
			w.array(v, length)
		} else {
			w.object(v)
		}
		w.depth--
	default:
		if v != Null {
			w.Failf("Cannot serialise %s: type not supported", TypeName(v))
		}
		w.write("null")
	}
}

// arrayLength returns the largest key of a table whose keys are all positive integers, and 0 for any
// other table. It raises an error for a sparse array.
func (w *jsonWriter) arrayLength(t *Table) int {
	length := t.Len()
	count := 0
	w.Work(len(t.array)/4 + len(t.entries))
	for _, v := range t.array {
		if v != nil {
			count++
		}
	}
	for _, e := range t.entries {
		if e.value == nil {
			continue
		}
		i := arrayIndex(e.key)
		if i == notArrayKey {
			return 0
		}
		length = max(length, i+1)
		count++
	}
	if length > 10 && length > 2*count {
		w.Failf("Cannot serialise table: excessively sparse array")
	}
	return length
}

func (w *jsonWriter) array(t *Table, length int) {
	w.write("[")
	for i := 1; i <= length; i++ {
		if i > 1 {
			w.write(",")
		}
		w.value(t.Get(float64(i)))
	}
	w.write("]")
}

func (w *jsonWriter) object(t *Table) {
	w.write("{")
	separator := ""
	for key, v, _ := w.Next(t, nil); key != nil; key, v, _ = w.Next(t, key) {
		text, ok := Text(key)
		if !ok {
			w.Failf("Cannot serialise %s: table key must be a number or string", TypeName(key))
		}
		w.write(separator)
		w.string(text)
		w.write(":")
		w.value(v)
		separator = ","
	}
	w.write("}")
}

// The characters that JSON escapes with a letter, and those letters.
const (
	jsonEscaped = "\"\\/\b\f\n\r\t"
	jsonEscapes = `"\/bfnrt`
)

func (w *jsonWriter) string(s string) {
	w.write(`"`)
	for {
		n := w.countWhile(s, func(b byte) bool { return b >= ' ' && b != '"' && b != '\\' && b != '/' && b != 0x7f })
		if w.write(s[:n]); n == len(s) {
			break
		}
		if i := strings.IndexByte(jsonEscaped, s[n]); i >= 0 {
			w.write(`\` + jsonEscapes[i:i+1])
		} else {
			w.write(`\u00` + strconv.FormatInt(int64(s[n])+0x100, 16)[1:])
		}
		s = s[n+1:]
	}
	w.write(`"`)
}
