package keyfile

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"path"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/textfile"
)

// ErrFormat is wrapped by the errors for a file in none of the formats, or in another one than the
// caller said. They name the line.
var ErrFormat = errors.New("invalid key file")

// Reader reads a file in memory, any number of times.
type Reader struct {
	// Format is the format of the file.
	Format Format
	text   []byte
	// isExplicit is set if the caller specified the format instead of having it detected.
	isExplicit bool
}

// NewReader returns a reader of text, which it keeps. If format is empty, it detects the format.
func NewReader(text []byte, format Format) (*Reader, error) {
	text = textfile.ToUTF8(text)
	if !utf8.Valid(text) {
		return nil, fmt.Errorf("%w: it is neither UTF-8 nor UTF-16", ErrFormat)
	}
	r := &Reader{format, text, format != ""}
	if format == "" {
		var err error
		if r.Format, err = detectFormat(text); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// FormatOf returns the format that files with such a name have, or "" if the content has to tell.
func FormatOf(name string) Format {
	name = strings.ToLower(path.Base(name))
	switch ext := path.Ext(name); {
	case ext == ".yaml", ext == ".yml":
		return Tree
	case ext == ".env", strings.HasPrefix(name, ".env"):
		return Env
	case ext == ".csv", ext == ".tsv":
		return Table
	}
	return ""
}

// detectFormat returns the format of text by its beginning.
func detectFormat(text []byte) (Format, error) {
	start := bytes.TrimSpace(text)
	switch {
	case len(start) == 0:
		return "", fmt.Errorf("%w: it is empty, possibly because an export failed; if that is intended, specify its format with --format", ErrFormat)
	case start[0] == '[':
		return Consul, nil
	case start[0] == '{':
		var first map[string]json.RawMessage
		in := json.NewDecoder(bytes.NewReader(text))
		if err := in.Decode(&first); err != nil {
			return "", lineError(text, in, err)
		}
		switch {
		case first["key"] != nil:
			return Lines, nil
		case first["kvs"] != nil, isEtcdHeader(first["header"]):
			return Etcd, nil
		}
	}
	return "", fmt.Errorf("%w: it is not the JSON output of 'snakes export', 'etcdctl get --prefix KEY -w json' or 'consul kv export'; "+
		"for nested JSON or YAML, a .env file or a table, pass --format tree, env or csv", ErrFormat)
}

// isEtcdHeader reports whether raw is the header of a response of etcd. A response without keys has
// nothing else, and settings may have a "header" too.
func isEtcdHeader(raw json.RawMessage) bool {
	var header map[string]json.RawMessage
	return json.Unmarshal(raw, &header) == nil && header["cluster_id"] != nil && header["member_id"] != nil
}

// lineError returns an error for invalid JSON, with the number of the line.
func lineError(text []byte, in *json.Decoder, err error) error {
	at := in.InputOffset()
	if e, ok := errors.AsType[*json.SyntaxError](err); ok {
		at = max(at, e.Offset)
	}
	return fmt.Errorf("%w: line %d: %s", ErrFormat, 1+bytes.Count(text[:min(at, int64(len(text)))], []byte("\n")), describeError(err))
}

// Entries yields the entries of the file. It stops after the first error.
func (r *Reader) Entries() iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		read := map[Format]func([]byte, func(Entry) bool) error{
			Lines: readJSON(readLines), Etcd: readJSON(readEtcd), Consul: readJSON(r.readConsul), Tree: readTree, Env: readEnv, Table: readTable,
		}[r.Format]
		if read == nil {
			yield(Entry{}, fmt.Errorf("%w: cannot read format %q", ErrFormat, r.Format))
			return
		}
		stopped := false
		err := read(r.text, func(e Entry) bool {
			stopped = !yield(e, nil)
			return !stopped
		})
		if err != nil && !stopped {
			yield(Entry{}, err)
		}
	}
}

// readJSON returns a function that reads text with read, and names the line of an error.
func readJSON(read func(*json.Decoder, func(Entry) bool) error) func([]byte, func(Entry) bool) error {
	return func(text []byte, yield func(Entry) bool) error {
		in := json.NewDecoder(bytes.NewReader(text))
		if err := read(in, yield); err != nil {
			return lineError(text, in, err)
		}
		return nil
	}
}

// describeError says what is wrong in words that need no knowledge of the format.
func describeError(err error) string {
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		field := e.Field[strings.LastIndexByte(e.Field, '.')+1:] // without the names of Go's types
		return fmt.Sprintf("%s has the wrong type (%s)", cmp.Or(field, "a value"), e.Value)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return "unexpected end of file"
	}
	return err.Error()
}

// lineEntry is an entry of the format Lines.
type lineEntry struct {
	Key  *string   `json:"key"`
	Ends time.Time `json:"ends,omitzero"`
	client.Content
}

func readLines(in *json.Decoder, yield func(Entry) bool) error {
	for in.More() {
		var l lineEntry
		if err := in.Decode(&l); err != nil {
			return err
		}
		value := l.Value()
		switch {
		case l.Key == nil:
			return errors.New("the field key is missing")
		case value == nil || l.Text != nil && l.Base64 != nil:
			return fmt.Errorf("key %.80q must have exactly one of value and base64", *l.Key)
		case !yield(Entry{Key: unescapeKey(*l.Key), Value: value.Data, Type: l.Type, Ends: l.Ends}):
			return nil
		}
	}
	return nil
}

// unescapeKey returns the name of a key that is spelled as in lists. Any other key is returned as it is.
func unescapeKey(key string) string {
	name := client.NameOf(key)
	if spelled, err := client.SpellName(name); err == nil && spelled == key {
		return name
	}
	return key
}

// etcdPair is a KeyValue of etcd in JSON (api/mvccpb/kv.proto). Fields that are zero or empty are
// left out.
type etcdPair struct {
	Key   []byte `json:"key"`
	Value []byte `json:"value,omitempty"`
	// Lease is a number, which some programs write as text.
	Lease json.RawMessage `json:"lease,omitempty"`
}

// readEtcd reads one response after the other, as several calls of etcdctl write them.
func readEtcd(in *json.Decoder, yield func(Entry) bool) error {
	for in.More() {
		var answer struct {
			Pairs []etcdPair `json:"kvs"`
		}
		if err := in.Decode(&answer); err != nil {
			return err
		}
		for _, p := range answer.Pairs {
			if !yield(Entry{Key: string(p.Key), Value: p.Value, Leased: isSet(p.Lease)}) {
				return nil
			}
		}
	}
	return nil
}

// consulPair is an Entry of Consul (command/kv/impexp/kvimpexp.go).
type consulPair struct {
	Key   *string         `json:"key"`
	Flags json.RawMessage `json:"flags"` // a number
	Value string          `json:"value"` // in base64
}

// isSet reports whether a number is there and not zero.
func isSet(number json.RawMessage) bool {
	return len(number) > 0 && !slices.Contains([]string{"0", "0.0", `"0"`, "null"}, string(number))
}

// readConsul reads what 'consul kv export' writes, and lists as Consul's API returns them, whose names
// have another case.
func (r *Reader) readConsul(in *json.Decoder, yield func(Entry) bool) error {
	if start, err := in.Token(); err != nil || start != json.Delim('[') {
		return errors.New("expected a JSON array")
	}
	for in.More() {
		var raw json.RawMessage
		if err := in.Decode(&raw); err != nil {
			return err
		}
		e, err := r.parseConsulPair(raw)
		if err != nil {
			return err
		}
		if !yield(e) {
			return nil
		}
	}
	if _, err := in.Token(); err != nil {
		return err
	}
	if _, err := in.Token(); !errors.Is(err, io.EOF) {
		return errors.New("unexpected data after the array")
	}
	return nil
}

// parseConsulPair parses an item of a list. 'consul kv import' takes pairs without flags, as people make
// them with jq. But such a list may also be of another program, with values that are not in base64, so the
// user has to name the format.
func (r *Reader) parseConsulPair(raw json.RawMessage) (Entry, error) {
	var p consulPair
	if bytes.HasPrefix(raw, []byte("[")) {
		return parseConsulate(raw)
	}
	if err := json.Unmarshal(raw, &p); err != nil {
		return Entry{}, err
	}
	if p.Key == nil || p.Flags == nil && !r.isExplicit {
		return Entry{}, errors.New("the array is not the output of 'consul kv export', whose entries have key, flags and value; " +
			"if its entries have a key and a base64 value, pass --format consul")
	}
	value, err := base64.StdEncoding.DecodeString(p.Value)
	if err != nil {
		return Entry{}, fmt.Errorf("the value of key %.80q: %w", *p.Key, err)
	}
	return Entry{Key: *p.Key, Value: value, Flagged: isSet(p.Flags), Folder: len(value) == 0 && strings.HasSuffix(*p.Key, "/")}, nil
}

// parseConsulate parses an item of 'consulate kv backup': key, flags and value, which is text
// (consulate/cli.py, kv_backup). Consul has null for every empty value, not only for folders.
func parseConsulate(raw json.RawMessage) (Entry, error) {
	var item []json.RawMessage
	var key string
	var value *string
	if err := json.Unmarshal(raw, &item); err != nil || len(item) != 3 {
		return Entry{}, errors.New("an array item is neither a Consul entry nor a [key, flags, value] entry of 'consulate kv backup'")
	}
	if err := errors.Join(json.Unmarshal(item[0], &key), json.Unmarshal(item[2], &value)); err != nil {
		return Entry{}, err
	}
	e := Entry{Key: key, Flagged: isSet(item[1]), Folder: value == nil && strings.HasSuffix(key, "/")}
	if value != nil {
		e.Value = []byte(*value)
	}
	return e, nil
}
