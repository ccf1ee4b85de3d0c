package keyfile

import (
	"io"
	"strings"
)

// WriteFrom is like Write, but reads the value from a reader. In the format Lines, it does not hold a
// collection or a stream in memory.
func (w *Writer) WriteFrom(e Entry, value io.Reader) (err error) {
	if w.format != Lines || e.CollectionType() == "" {
		if e.Value, err = io.ReadAll(value); err != nil {
			return err
		}
		return w.Write(e)
	}
	const end = "\"}\n" // the value is the last field
	e.Value = nil
	line, err := formatLine(e)
	if err != nil {
		return err
	}
	w.count++
	w.writeText(strings.TrimSuffix(line, end))
	if _, err := io.Copy(quotingWriter{w}, value); err != nil {
		return err
	}
	w.writeText(end)
	return w.err
}

// jsonQuoter escapes JSON text for use in a JSON string. JSON contains no other control characters.
var jsonQuoter = strings.NewReplacer(`"`, `\"`, `\`, `\\`, "\n", `\n`, "\r", `\r`, "\t", `\t`)

type quotingWriter struct{ w *Writer }

// Write implements io.Writer.
func (q quotingWriter) Write(text []byte) (int, error) {
	q.w.writeText(jsonQuoter.Replace(string(text)))
	return len(text), q.w.err
}
