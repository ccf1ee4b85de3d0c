package keyfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxDepth limits the nesting of a tree. A key has at most half as many segments as characters.
const maxDepth = 128

func errorTooDeep(line int) error {
	return errorAt(line, "it is nested more than %d levels deep", maxDepth)
}

// The notes for the parts of a tree that have no equivalent.
const (
	noteNull  = "null is imported as an empty value"
	noteEmpty = "an empty object or list has no value and is skipped"
)

// readTree reads nested JSON objects or YAML mappings, whose names are the segments of a key. The
// segment for a list item is its index.
func (p *pass) readTree() error {
	if !bytes.HasPrefix(bytes.TrimSpace(p.text), []byte("{")) { // YAML parsers reject JSON that is indented with tabs
		return p.readYAML()
	}
	documents := 0
	return p.eachDocument(func(v jsonValue) error {
		documents++
		if documents > 1 {
			return errorAt(p.lineAt(v.offset), "unexpected data after the JSON object; "+
				"expected one object of settings, or one object such as %s per line", lineExample)
		}
		return p.walkJSON(v, nil)
	})
}

// walkJSON emits the values in v, whose key has the segments in path.
func (p *pass) walkJSON(v jsonValue, path []string) error {
	line := p.lineAt(v.offset)
	if len(path) > maxDepth {
		return errorTooDeep(line)
	}
	if !v.isObject() && !v.isArray() {
		if v.isNull() {
			p.notes.hold(line, noteNull)
		}
		return p.emit(line, Entry{Key: strings.Join(path, "/"), Value: []byte(v.String())})
	}
	isEmpty := true
	for name, child := range v.children() {
		isEmpty = false
		if err := p.walkJSON(child, append(slices.Clip(path), name)); err != nil {
			return err
		}
	}
	if isEmpty && len(path) > 0 {
		p.skipEmpty(line, path)
	}
	return nil
}

func (p *pass) skipEmpty(line int, path []string) {
	p.skipped = append(p.skipped, strings.Join(path, "/"))
	p.notes.hold(line, noteEmpty)
	p.notes.release(p.Imports(Entry{Key: strings.Join(path, "/")}))
}

// treeWriter collects the entries of a tree, which can only be written once it is complete.
type treeWriter map[string]any

func (t treeWriter) add(e Entry) error {
	if !utf8.ValidString(e.Key) || !utf8.Valid(e.Value) {
		return fmt.Errorf("key %q or its value is not valid UTF-8, which the tree format requires; use --format json",
			e.Key)
	}
	node := t
	parts := strings.Split(e.Key, "/")
	if e.needsSlashMark() {
		parts[0] = "/" // the joined parts start with two slashes, and an import removes one
	}
	last := len(parts) - 1
	for _, part := range parts[:last] {
		if node[part] == nil {
			node[part] = make(map[string]any)
		}
		inner, isFolder := node[part].(map[string]any)
		if !isFolder {
			return fmt.Errorf("%q has both a value and nested keys such as %q, "+
				"which the tree format cannot represent; use --format json", part, e.Key)
		}
		node = inner
	}
	if node[parts[last]] != nil {
		return fmt.Errorf("%q has both a value and nested keys, which the tree format cannot represent; "+
			"use --format json", e.Key)
	}
	node[parts[last]] = string(e.Value)
	return nil
}

func (t treeWriter) text() (string, error) {
	var b strings.Builder
	out := json.NewEncoder(&b)
	out.SetEscapeHTML(false)
	out.SetIndent("", "  ")
	err := out.Encode(t)
	return b.String(), err
}
