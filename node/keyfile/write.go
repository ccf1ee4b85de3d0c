package keyfile

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// Writer writes entries in one of the formats. [Writer.Losses] counts what the format cannot store.
type Writer struct {
	to     io.Writer
	format Format
	count  int
	err    error
	tree   treeWriter
	env    envWriter
	table  tableWriter
	losses Losses
}

// NewWriter returns a Writer that writes format to to. The caller must call Close.
func NewWriter(to io.Writer, format Format) *Writer {
	return &Writer{to: to, format: format, tree: make(treeWriter), env: make(envWriter)}
}

// Write writes an entry. Each key must be written at most once.
func (w *Writer) Write(e Entry) error {
	text, err := w.formatEntry(e)
	if err != nil {
		return err
	}
	w.count++
	w.countLosses(e)
	w.writeText(text)
	return w.err
}

// formatEntry returns the text for an entry. A tree is only written by Close.
func (w *Writer) formatEntry(e Entry) (string, error) {
	switch w.format {
	case Lines:
		return formatLine(e)
	case Etcd:
		return w.formatItem("{\"kvs\":[\n", etcdPair{Key: []byte(e.Key), Value: e.Value, KeepSlash: e.needsSlashMark()})
	case Consul:
		if !utf8.ValidString(e.Key) {
			return "", fmt.Errorf("key %q is not valid UTF-8, which the Consul format requires; "+
				"exclude it or use another format", e.Key)
		}
		return w.formatItem("[\n", consulPair{
			Key:       e.Key,
			Value:     base64.StdEncoding.EncodeToString(e.Value),
			KeepSlash: e.needsSlashMark(),
		})
	case Tree:
		return "", w.tree.add(e)
	case Env:
		return w.env.format(e)
	case Table:
		return w.table.add(e)
	case Etcdctl:
		return formatPut(e)
	}
	return "", fmt.Errorf("%w: unknown format %q", ErrFormat, w.format)
}

// formatItem returns an item of a JSON array, preceded by start for the first item and by a comma
// for the others.
func (w *Writer) formatItem(start string, item any) (string, error) {
	text, err := json.Marshal(item)
	if w.count > 0 {
		start = ",\n"
	}
	return start + string(text), err
}

// formatPut returns a shell command that writes the entry to etcd. The value is passed on standard
// input, because arguments have a size limit and cannot contain NUL bytes. An empty value is passed
// as an argument, because etcdctl rejects empty input.
func formatPut(e Entry) (string, error) {
	if strings.ContainsRune(e.Key, 0) {
		return "", fmt.Errorf("key %q contains a NUL byte, which a command argument cannot contain; use --format etcd",
			e.Key)
	}
	key := "'" + strings.ReplaceAll(e.Key, "'", `'\''`) + "'"
	if len(e.Value) == 0 {
		return fmt.Sprintf("etcdctl put -- %s '' > /dev/null || exit\n", key), nil
	}
	return fmt.Sprintf("printf %%s '%s' | base64 -d | etcdctl put -- %s > /dev/null || exit\n",
		base64.StdEncoding.EncodeToString(e.Value), key), nil
}

// Close writes the end of the file. It does not close the underlying writer.
func (w *Writer) Close() error {
	switch {
	case w.format == Etcd && w.count == 0:
		w.writeText("{\"kvs\":[],\"count\":0}\n")
	case w.format == Etcd:
		w.writeText(fmt.Sprintf("\n],\"count\":%d}\n", w.count))
	case w.format == Consul && w.count == 0:
		w.writeText("[]\n")
	case w.format == Consul:
		w.writeText("\n]\n")
	case w.format == Table:
		w.writeText(w.table.flush())
	case w.format == Tree:
		text, err := w.tree.text()
		if err != nil {
			return err
		}
		w.writeText(text)
	}
	return w.err
}

func (w *Writer) writeText(text string) {
	if w.err == nil {
		_, w.err = io.WriteString(w.to, text)
	}
}
