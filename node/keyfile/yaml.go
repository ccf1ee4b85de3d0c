package keyfile

import (
	"bytes"
	"errors"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxAliased limits the number of nodes that come from aliases, because a few lines of
// nested aliases can expand to billions.
const maxAliased = 100_000

// standardTags are the tags whose values need no processing by an application.
var standardTags = []string{"!!map", "!!seq", "!!str", "!!int", "!!float", "!!bool", "!!null", "!!timestamp", "!!binary", "!!merge"}

// readYAML reads a file with one YAML document. Empty documents, as after a final ---, do not count.
func (p *pass) readYAML() error {
	in := yaml.NewDecoder(bytes.NewReader(p.text))
	var root *yaml.Node
	for {
		var document yaml.Node
		err := in.Decode(&document)
		switch {
		case errors.Is(err, io.EOF) && root == nil:
			return errorAt(0, "it is empty")
		case errors.Is(err, io.EOF):
			return (&yamlWalk{pass: p}).walk(root, yamlPlace{line: root.Line})
		case err != nil:
			return p.explainYAML(err)
		}
		switch n := document.Content[0]; {
		case n.Tag == "!!null" && n.Value == "":
		case root != nil:
			return errorAt(document.Line, "it has several YAML documents; import each document separately")
		case n.Kind != yaml.MappingNode:
			return errorAt(n.Line, "expected a mapping such as 'db: localhost'")
		default:
			root = n
		}
	}
}

var (
	yamlErrorLine = regexp.MustCompile(`^line (\d+): (.*)`)
	unknownAnchor = regexp.MustCompile(`^unknown anchor '(.*)' referenced`)
	// yamlForbidden matches the characters that YAML does not allow in a file.
	yamlForbidden = regexp.MustCompile(`[^\t\n\r -~\x{85}\x{A0}-\x{FFFD}\x{10000}-\x{10FFFF}]`)
)

// explainYAML converts an error of the YAML parser, which omits the line if it is the first one, for
// an unknown anchor and for a control character.
func (p *pass) explainYAML(err error) error {
	problem, line := strings.TrimPrefix(err.Error(), "yaml: "), 1
	if match := yamlErrorLine.FindStringSubmatch(problem); match != nil {
		line, _ = strconv.Atoi(match[1]) // it consists of digits
		problem = match[2]
	} else if match := unknownAnchor.FindStringSubmatch(problem); match != nil {
		line = p.lineAt(max(0, bytes.Index(p.text, []byte("*"+match[1]))))
		problem += "; put quotes around a value that starts with *"
	} else if at := yamlForbidden.FindIndex(p.text); at != nil {
		line = p.lineAt(at[0])
	}
	if strings.Contains(problem, "cannot start any token") {
		problem += "; indent with spaces instead of tabs, and put quotes around a value that starts with @, % or `"
	}
	return errorAt(line, "invalid YAML: %s", problem)
}

// yamlWalk emits the values in a tree of nodes.
type yamlWalk struct {
	*pass
	aliased int // the number of nodes that came from aliases
}

// yamlPlace is the position of a node in the tree.
type yamlPlace struct {
	path      []string // the segments of the key
	line      int      // where the key appears; inside an alias, where the alias is used
	tag       string   // the innermost custom tag so far
	isAliased bool
}

// child returns the place of an item or member that appears on the given line.
func (at yamlPlace) child(name string, line int) yamlPlace {
	if at.path = append(slices.Clip(at.path), name); !at.isAliased {
		at.line = line
	}
	return at
}

// enter follows an alias, enforces the limits and records a custom tag.
func (w *yamlWalk) enter(n *yaml.Node, at yamlPlace) (*yaml.Node, yamlPlace, error) {
	if n.Kind == yaml.AliasNode {
		n, at.isAliased = n.Alias, true
	}
	if at.isAliased {
		if w.aliased++; w.aliased > maxAliased {
			return nil, at, errorAt(at.line, "aliases expand to more than %d values", maxAliased)
		}
	}
	if len(at.path) > maxDepth {
		return nil, at, errorTooDeep(at.line)
	}
	if !slices.Contains(standardTags, n.Tag) {
		at.tag = n.Tag
	}
	return n, at, nil
}

func (w *yamlWalk) walk(n *yaml.Node, at yamlPlace) error {
	n, at, err := w.enter(n, at)
	switch {
	case err != nil:
		return err
	case n.Kind == yaml.ScalarNode:
		return w.emitScalar(n, at)
	case len(n.Content) == 0 && len(at.path) > 0:
		w.notes.add(at.line, noteEmpty)
	case n.Kind == yaml.MappingNode:
		return w.walkMapping(n, at, make(map[string]bool), nil)
	}
	for i, item := range n.Content {
		if err := w.walk(item, at.child(strconv.Itoa(i), item.Line)); err != nil {
			return err
		}
	}
	return nil
}

func (w *yamlWalk) emitScalar(n *yaml.Node, at yamlPlace) (err error) {
	value := []byte(n.Value) // as written, so that 0755 and 1.10 do not change
	switch n.Tag {
	case "!!null":
		if value = nil; n.Value != "" {
			w.notes.add(at.line, noteNull)
		}
	case "!!binary":
		if value, err = decodeBase64(n.Line, "a !!binary value", strings.Join(strings.Fields(n.Value), "")); err != nil {
			return err
		}
	}
	return w.emit(at.line, Entry{Key: strings.Join(at.path, "/"), Value: value, Tag: at.tag})
}

// walkMapping emits the members of n, and then those that it merges with <<. As in
// https://yaml.org/type/merge.html, the first mapping that has a name provides its whole value. taken
// has the names so far, and merging has the mappings that n is being merged into.
func (w *yamlWalk) walkMapping(n *yaml.Node, at yamlPlace, taken map[string]bool, merging []*yaml.Node) error {
	var merged []*yaml.Node
	own := make(map[string]bool) // a name that n repeats is emitted again, for the caller to reject
	for pair := range slices.Chunk(n.Content, 2) {
		name, nameAt, err := w.enter(pair[0], at)
		switch {
		case err != nil:
			return err
		case name.Kind != yaml.ScalarNode:
			return errorAt(pair[0].Line, "expected text as a mapping key; put quotes around a value that starts with {")
		case name.Tag == "!!merge" && pair[1].Kind == yaml.SequenceNode:
			merged = append(merged, pair[1].Content...)
		case name.Tag == "!!merge":
			merged = append(merged, pair[1])
		case !taken[name.Value] || own[name.Value]:
			taken[name.Value], own[name.Value] = true, true
			if err := w.walk(pair[1], nameAt.child(name.Value, pair[0].Line)); err != nil {
				return err
			}
		}
	}
	merging = append(slices.Clip(merging), n)
	for _, source := range merged {
		mapping, mappingAt, err := w.enter(source, at)
		switch {
		case err != nil:
			return err
		case mapping.Kind != yaml.MappingNode:
			return errorAt(source.Line, "expected a mapping or a list of mappings after the merge key <<")
		case slices.Contains(merging, mapping):
			return errorAt(source.Line, "the mapping merges itself")
		case len(merging) > maxDepth:
			return errorTooDeep(source.Line)
		}
		if err := w.walkMapping(mapping, mappingAt, taken, merging); err != nil {
			return err
		}
	}
	return nil
}
