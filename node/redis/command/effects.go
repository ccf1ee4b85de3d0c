package command

import (
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/collection"
	"github.com/protocol7/snakes/node/redis/resp"
)

// This file describes the effects of commands, as far as atomic databases need to know them.

// NeedsAtomic returns the error for a command with AtomicOnly in an ordinary database.
func (c *Command) NeedsAtomic() resp.Reply {
	feature := resp.BlockingPops
	switch c.Group {
	case "stream":
		feature = resp.Streams
	case "bitmap":
		feature = resp.SeveralKeys
	}
	return resp.Errorf("%s '%s' needs an atomic database. Create one with `snakes db create 9 --atomic`, "+
		"and select it, for example with /9 in the URL.", CodeUnsupported, c.Name).Lacking(feature)
}

// IsScript reports whether the command is EVAL or one of its variants.
func (c *Command) IsScript() bool { return c.Group == "scripting" && c.Plan != nil }

// LoadsScripts reports whether the command is SCRIPT, on which later commands may depend.
func (c *Command) LoadsScripts() bool { return c.Name == "script" }

// ChangesContext reports whether later commands may run with another token, or in another database than the
// one whose number is selected.
func (c *Command) ChangesContext(args [][]byte, selected int) bool {
	if c.Name == "select" {
		number, ok := parseInteger(args[1])
		return !ok || number != int64(selected)
	}
	return c.Name == "auth" || c.Name == "hello" && len(args) > 2
}

// TakesLong reports whether the command visits every key of a database, or is one step of doing so.
func (c *Command) TakesLong() bool {
	return c.Name == "keys" || c.Name == "scan" || c.Name == "flushdb" || c.Name == "flushall"
}

// IsFor reports whether a command on collections works on values with the given content type.
func (c *Command) IsFor(contentType string) bool {
	kind := collection.TypeOf(contentType)
	return c.Group == kind.String() || c.Group == "sorted-set" && kind == collection.SortedSet
}

// RemovesMembers reports whether all changes by the command take members out of a collection or stream.
func (c *Command) RemovesMembers() bool {
	return c.Flags&(Write|DenyOOM) == Write && c.Decodes()
}

// PopsList reports whether the command takes elements from an end of a list, as a worker does to fetch a job.
func (c *Command) PopsList() bool {
	return c.Group == "list" && (strings.HasSuffix(c.Name, "pop") || strings.HasSuffix(c.Name, "move"))
}

// HasDiscarded reports whether a step of the command, which has just been applied to entry, has deleted or
// replaced the value as a whole. Removing the last member does not count.
func (c *Command) HasDiscarded(entry *Entry) bool {
	switch {
	case !entry.Changed:
		return entry.DeletedMissing
	case c.Name == "copy", strings.HasSuffix(c.Name, "store"):
		return true
	}
	return entry.Type == collection.String && (!c.Decodes() || c.Name == "ltrim")
}

// UndoPop returns the command, without its key, that puts the elements in the reply of a pop back where they
// were. It returns nil for other commands.
func (c *Command) UndoPop(args [][]byte, reply resp.Reply) [][]byte {
	name := strings.TrimPrefix(c.Name, "b")
	var undo [][]byte
	switch name {
	case "lpop":
		undo = [][]byte{[]byte("lpush")}
	case "rpop":
		undo = [][]byte{[]byte("rpush")}
	case "lmpop":
		end := args[len(args)-1]
		if isOption(args[len(args)-2], "count") && !isOption(end, "left") && !isOption(end, "right") {
			end = args[len(args)-3]
		}
		from, _ := parseSide(end, "left", "right")
		undo = [][]byte{[]byte(from.prefix() + "push")}
	case "spop":
		undo = [][]byte{[]byte("sadd")}
	case "zpopmin", "zpopmax", "zmpop":
		undo = [][]byte{[]byte("zadd"), []byte("nx")}
	default:
		return nil
	}
	texts := appendTexts(nil, reply)
	if c.Plan != nil { // the reply starts with the key
		texts = texts[1:]
	}
	slices.Reverse(texts) // this also puts each score before its member
	return append(undo, texts...)
}

func appendTexts(texts [][]byte, reply resp.Reply) [][]byte {
	if reply.Kind == resp.Bulk || reply.Kind == resp.Double {
		return append(texts, reply.Text)
	}
	for _, item := range reply.Items {
		texts = appendTexts(texts, item)
	}
	return texts
}
