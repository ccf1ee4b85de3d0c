package command

import (
	"strings"
	"sync"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// flagNames maps flags to their names in the COMMAND reply.
var flagNames = []struct {
	flag Flags
	name string
}{
	{Write, "write"},
	{ReadOnly, "readonly"},
	{DenyOOM, "denyoom"},
	{Fast, "fast"},
	{NoScript, "noscript"},
	{MovableKeys, "movablekeys"},
	{NoAuth, "no_auth"},
	{NoMulti, "no_multi"},
}

// Names returns the names of all commands.
func Names() []string {
	names := make([]string, len(registry))
	for i := range registry {
		names[i] = registry[i].Name
	}
	return names
}

// Describe executes COMMAND and its subcommands. args is the whole command.
func Describe(args [][]byte) resp.Reply {
	if len(args) == 1 || len(args) == 2 && isOption(args[1], "info") {
		return describeRegistry()
	}
	subcommand := strings.ToLower(string(args[1]))
	names := args[2:]
	if len(names) > maxDescribed && (subcommand == "info" || subcommand == "docs") {
		return resp.Errorf("%s at most %d commands can be described at a time", CodeTooLarge, maxDescribed)
	}
	switch subcommand {
	case "info":
		return describeEach(named(names))
	case "docs":
		return docs(names)
	case "count":
		if len(names) > 0 {
			return WrongArity("command|count")
		}
		return resp.Number(int64(len(registry)))
	case "list":
		if len(names) > 0 {
			return errSyntax
		}
		return resp.List(bulks(Names()...)...)
	case "getkeys":
		return getKeys(names)
	case "help":
		return Help("COMMAND", "(no subcommand)", "COUNT", "DOCS [<command> ...]",
			"GETKEYS <command>", "INFO [<command> ...]", "LIST")
	}
	return UnknownSubcommand(args)
}

// named returns the commands with the given names, with nil for an unknown name. Without names it
// returns all commands.
func named(names [][]byte) []*Command {
	var commands []*Command
	for _, name := range names {
		c, _ := Find(name)
		commands = append(commands, c)
	}
	for i := range registry {
		if len(names) == 0 {
			commands = append(commands, &registry[i])
		}
	}
	return commands
}

// maxDescribed limits the names in COMMAND INFO and COMMAND DOCS. It is several times the number of
// commands. Each name takes a few bytes to send, and a kilobyte to describe.
const maxDescribed = 1024

// describeRegistry returns the description of all commands, which all calls share because it is large.
var describeRegistry = sync.OnceValue(func() resp.Reply { return describeEach(named(nil)) })

func describeEach(commands []*Command) resp.Reply {
	var items []resp.Reply
	for _, c := range commands {
		item := resp.Reply{Kind: resp.NullArray}
		if c != nil {
			item = c.describe()
		}
		items = append(items, item)
	}
	return resp.List(items...)
}

// describe returns the ten fields of the COMMAND reply. The last three (tips, key specifications and
// subcommands) are empty.
func (c *Command) describe() resp.Reply {
	var flags []resp.Reply
	for _, f := range flagNames {
		if c.Flags&f.flag != 0 {
			flags = append(flags, resp.StatusText(f.name))
		}
	}
	categories := []resp.Reply{resp.StatusText("@" + strings.ReplaceAll(c.Group, "-", ""))}
	switch {
	case c.Flags&Write != 0:
		categories = append(categories, resp.StatusText("@write"))
	case c.Flags&ReadOnly != 0:
		categories = append(categories, resp.StatusText("@read"))
	}
	return resp.List(
		resp.Value([]byte(c.Name)),
		resp.Number(int64(c.Arity)),
		resp.Reply{Kind: resp.Set, Items: flags},
		resp.Number(int64(c.KeyArgs.First)),
		resp.Number(int64(c.KeyArgs.Last)),
		resp.Number(int64(c.KeyArgs.Step)),
		resp.Reply{Kind: resp.Set, Items: categories},
		resp.List(), resp.List(), resp.List(),
	)
}

// docs executes COMMAND DOCS [name ...].
func docs(names [][]byte) resp.Reply {
	reply := resp.Reply{Kind: resp.Map}
	for _, c := range named(names) {
		if c == nil {
			continue
		}
		fields := bulks("summary", c.Summary, "since", c.Since, "group", c.Group)
		reply.Items = append(reply.Items, resp.Value([]byte(c.Name)), resp.Reply{Kind: resp.Map, Items: fields})
	}
	return reply
}

// getKeys executes COMMAND GETKEYS command [arg ...].
func getKeys(args [][]byte) resp.Reply {
	if len(args) == 0 {
		return WrongArity("command|getkeys")
	}
	c, found := Find(args[0])
	if !found {
		return resp.Errorf("ERR Invalid command specified")
	}
	if _, ok := c.Check(args); !ok {
		return resp.Errorf("ERR Invalid number of arguments specified for command")
	}
	keys, reply := c.Keys(args)
	if reply.Kind == resp.Error {
		return resp.Errorf("ERR Invalid arguments specified for command")
	}
	if len(keys) == 0 {
		return resp.Errorf("ERR The command has no key arguments")
	}
	return resp.List(bulks(keys...)...)
}
