package keyfile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// maxAliased is how many nodes of a YAML file may come from aliases: a few lines of nested aliases can
// stand for billions.
const maxAliased = 100_000

// maxDepth is how deep a tree may be. A key has at most half as many parts as characters.
const maxDepth = 128

var errTooDeep = fmt.Errorf("it is nested more than %d levels deep", maxDepth)

// readTree reads settings as people keep them: nested objects of JSON, or mappings of YAML, whose names
// are the parts of a key. Items of lists have their number as a part.
func readTree(text []byte, yield func(Entry) bool) error {
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) { // YAML has no tabs before its lines, JSON may
		in := json.NewDecoder(bytes.NewReader(text))
		in.UseNumber()
		_, err := walkJSON(in, nil, yield)
		if _, next := in.Token(); err == nil && !errors.Is(next, io.EOF) {
			err = errors.New("unexpected data after the JSON object")
		}
		if err != nil {
			return lineError(text, in, err)
		}
		return nil
	}
	in := yaml.NewDecoder(bytes.NewReader(text))
	var root, next yaml.Node
	err := in.Decode(&root)
	if errors.Is(err, io.EOF) {
		err = errors.New("it is empty")
	}
	if err == nil && root.Content[0].Kind != yaml.MappingNode {
		err = errors.New("expected a mapping such as 'db: localhost'")
	}
	if err == nil && !errors.Is(in.Decode(&next), io.EOF) {
		err = errors.New("it has several YAML documents or invalid data after the first; import each document separately")
	}
	if err == nil {
		w := yamlWalk{yield: yield}
		err = w.walk(root.Content[0], nil)
	}
	if err != nil && !errors.Is(err, errStopped) {
		return fmt.Errorf("%w: %s", ErrFormat, strings.TrimPrefix(err.Error(), "yaml: "))
	}
	return nil
}

// walkJSON yields the values of the next element, which has the name in parts. It returns false if yield
// did.
func walkJSON(in *json.Decoder, parts []string, yield func(Entry) bool) (more bool, err error) {
	token, err := in.Token()
	if err != nil {
		return false, err
	}
	if len(parts) > maxDepth {
		return false, errTooDeep
	}
	start, isNested := token.(json.Delim)
	if !isNested {
		text := ""
		if token != nil { // null is an empty value
			text = fmt.Sprint(token)
		}
		return yield(Entry{Key: strings.Join(parts, "/"), Value: []byte(text)}), nil
	}
	for i := 0; in.More(); i++ {
		name := strconv.Itoa(i)
		if start == '{' {
			if token, err = in.Token(); err != nil {
				return false, err
			}
			name = token.(string) // names are nothing else
		}
		if more, err = walkJSON(in, append(slices.Clip(parts), name), yield); err != nil || !more {
			return false, err
		}
	}
	_, err = in.Token()
	return true, err
}

// errStopped ends a walk because yield returned false.
var errStopped = errors.New("stopped")

// yamlWalk yields the values of a tree of nodes.
type yamlWalk struct {
	yield   func(Entry) bool
	aliases int // that the walk is in
	aliased int // nodes that came from aliases
}

func (w *yamlWalk) walk(n *yaml.Node, parts []string) error {
	if w.aliases > 0 {
		if w.aliased++; w.aliased > maxAliased {
			return fmt.Errorf("line %d: aliases expand to more than %d values", n.Line, maxAliased)
		}
	}
	if len(parts) > maxDepth {
		return errTooDeep
	}
	switch n.Kind {
	case yaml.AliasNode:
		w.aliases++
		defer func() { w.aliases-- }()
		return w.walk(n.Alias, parts)
	case yaml.SequenceNode:
		for i, item := range n.Content {
			if err := w.walk(item, append(slices.Clip(parts), strconv.Itoa(i))); err != nil {
				return err
			}
		}
		return nil
	case yaml.MappingNode:
		return w.walkMapping(n, parts)
	}
	value := []byte(n.Value) // as it is written: 0755 and 1.10 stay what they are
	switch n.Tag {
	case "!!null":
		value = nil
	case "!!binary":
		var err error
		if value, err = base64.StdEncoding.DecodeString(strings.Join(strings.Fields(n.Value), "")); err != nil {
			return fmt.Errorf("line %d: %w", n.Line, err)
		}
	}
	if !w.yield(Entry{Key: strings.Join(parts, "/"), Value: value}) {
		return errStopped
	}
	return nil
}

func (w *yamlWalk) walkMapping(n *yaml.Node, parts []string) error {
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		switch {
		case name.Tag == "!!merge":
			return fmt.Errorf("line %d: the merge key << is not supported; list the values explicitly", name.Line)
		case name.Kind != yaml.ScalarNode:
			return fmt.Errorf("line %d: a mapping key is not a scalar", name.Line)
		}
		if err := w.walk(value, append(slices.Clip(parts), name.Value)); err != nil {
			return err
		}
	}
	return nil
}

// treeWriter gathers entries for a tree, which is written at the end.
type treeWriter struct{ root map[string]any }

func (t *treeWriter) add(e Entry) error {
	if !utf8.ValidString(e.Key) || !utf8.Valid(e.Value) {
		return fmt.Errorf("key %q or its value is not valid UTF-8, which the tree format requires; use --format json", e.Key)
	}
	if t.root == nil {
		t.root = make(map[string]any)
	}
	node, parts := t.root, strings.Split(e.Key, "/")
	last := len(parts) - 1
	for _, part := range parts[:last] {
		if node[part] == nil {
			node[part] = make(map[string]any)
		}
		inner, isFolder := node[part].(map[string]any)
		if !isFolder {
			return fmt.Errorf("%q has both a value and nested keys such as %q, which the tree format cannot represent; use --format json", part, e.Key)
		}
		node = inner
	}
	if node[parts[last]] != nil {
		return fmt.Errorf("%q has both a value and nested keys, which the tree format cannot represent; use --format json", e.Key)
	}
	node[parts[last]] = string(e.Value)
	return nil
}

func (t *treeWriter) text() (string, error) {
	var b strings.Builder
	out := json.NewEncoder(&b)
	out.SetEscapeHTML(false)
	out.SetIndent("", "  ")
	if t.root == nil {
		t.root = map[string]any{}
	}
	err := out.Encode(t.root)
	return b.String(), err
}
