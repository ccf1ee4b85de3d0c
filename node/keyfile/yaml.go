package keyfile

import (
	"bytes"
	"errors"
	"io"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxAliased limits the number of nodes that come from aliases, because a few lines of
// nested aliases can expand to billions.
const maxAliased = 100_000

// standardTags are the tags whose values need no processing by an application.
var standardTags = []string{
	"!!map",
	"!!seq",
	"!!str",
	"!!int",
	"!!float",
	"!!bool",
	"!!null",
	"!!timestamp",
	"!!binary",
	"!!merge",
}

// readYAML reads a file with one YAML document. Empty documents, as after a final ---, do not
// count.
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

var yamlError = regexp.MustCompile(`^(?:yaml: )?(?:line (\d+): )?(.*)`)

// yamlHints has advice for errors of the YAML parser, by the start of their text.
var yamlHints = map[string]string{
	"found character that cannot start": "indent with spaces instead of tabs, and put quotes around a value that " +
		"starts with @, % or `",
	"unknown anchor":            "put quotes around a value that starts with *",
	"did not find expected key": "check the indentation and the quotes",
	"mapping values are not allowed": "check the indentation and that a normal space follows each key, " +
		"and put quotes around a value that contains ': '",
}

// splitYAMLError returns the line in an error of the YAML parser, or 0, and the rest of its text.
func splitYAMLError(err error) (line int, problem string) {
	match := yamlError.FindStringSubmatch(err.Error())
	line, _ = strconv.Atoi(match[1]) // 0 if there is none
	return line, match[2]
}

// explainYAML converts an error of the YAML parser. The parser often reports the start of the
// enclosing block, or no line at all, so this looks for the first line at which the error appears.
func (p *pass) explainYAML(err error) error {
	reported, problem := splitYAMLError(err)
	var lineEnds []int
	end := 0
	for line := range bytes.Lines(p.text) {
		end += len(line)
		lineEnds = append(lineEnds, end)
	}
	// Earlier lines may fail in the same way just because they end inside brackets or quotes.
	first := max(0, min(reported, len(lineEnds))-1)
	line := first + 1 + sort.Search(len(lineEnds)-first-1, func(i int) bool {
		return firstYAMLProblem(p.text[:lineEnds[first+i]]) == problem
	})
	for start, hint := range yamlHints {
		if strings.HasPrefix(problem, start) {
			return errorAt(line, "invalid YAML: %s; %s", problem, hint)
		}
	}
	return errorAt(line, "invalid YAML: %s", problem)
}

// firstYAMLProblem returns the first error in text, without its line. It is "EOF" for valid YAML.
func firstYAMLProblem(text []byte) string {
	for in := yaml.NewDecoder(bytes.NewReader(text)); ; {
		if err := in.Decode(new(yaml.Node)); err != nil {
			_, problem := splitYAMLError(err)
			return problem
		}
	}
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
	at.path = append(slices.Clip(at.path), name)
	if !at.isAliased {
		at.line = line
	}
	return at
}

// enter follows an alias, enforces the limits and records a custom tag.
func (w *yamlWalk) enter(n *yaml.Node, at yamlPlace) (*yaml.Node, yamlPlace, error) {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
		at.isAliased = true
	}
	if at.isAliased {
		w.aliased++
		if w.aliased > maxAliased {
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
		w.skipEmpty(at.line, at.path)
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
		value = nil
		if n.Value != "" {
			w.notes.hold(at.line, noteNull)
		}
	case "!!binary":
		value, err = decodeBase64(n.Line, "a !!binary value", strings.Join(strings.Fields(n.Value), ""))
		if err != nil {
			return err
		}
	}
	return w.emit(at.line, Entry{Key: strings.Join(at.path, "/"), Value: value, Tag: at.tag})
}

// walkMapping emits the members of n, and then those that it merges with <<. As in
// https://yaml.org/type/merge.html, the first mapping that has a name provides its whole value.
// taken has the names so far, and merging has the mappings that n is being merged into.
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
		case name.Style == 0 && strings.HasPrefix(name.Value, "\u00A0"): // as in text copied from a web page
			return errorAt(pair[0].Line, "the line is indented with non-breaking spaces; expected normal spaces")
		case name.Tag == "!!merge" && pair[1].Kind == yaml.SequenceNode:
			merged = append(merged, pair[1].Content...)
		case name.Tag == "!!merge":
			merged = append(merged, pair[1])
		case !taken[name.Value] || own[name.Value]:
			taken[name.Value] = true
			own[name.Value] = true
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
