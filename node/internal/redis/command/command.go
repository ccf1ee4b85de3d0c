package command

import (
	"bytes"
	"fmt"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/token"
)

// RedisVersion is the Redis version reported to clients and scripts, which use it to detect features.
const RedisVersion = "7.2.4"

// Command is one row of the registry.
//
// All functions receive the whole command, name first, with a length that Check has accepted.
type Command struct {
	// Name is in lower case, as in "getex".
	Name string
	// Arity is the number of arguments including the name. A negative arity is a minimum.
	Arity int
	// Subcommands has the arity of each subcommand, by its name in lower case. It may be nil.
	Subcommands map[string]int
	// Flags are reported by COMMAND.
	Flags Flags
	// Traits declares the effects of the command, and the states of a connection that allow it.
	Traits Traits
	// Type is the type of collection that the command works on, or String for all other commands.
	Type collection.Type
	// Role is the role that a client needs. It equals the role for the same operation over HTTP.
	Role token.Role
	// KeyArgs says which arguments are keys. Commands with the flag MovableKeys have FindKeys instead,
	// which defaults to [CountedKeys].
	KeyArgs  KeyArgs
	FindKeys func(args [][]byte) ([][]byte, resp.Reply)
	// Since is the Redis or Valkey version that introduced the command, Group its documentation
	// group, and Summary a one-line description.
	Since, Group, Summary string

	// Apply executes a command on one key.
	Apply ApplyFunc
	// Transact executes a command on several keys. Callers use it through Run.
	Transact TxFunc
	// Wait is set for a blocking command, whose Transact is then one attempt. It returns nil if args do not ask for
	// blocking, and also an error reply if they are invalid.
	Wait func(args [][]byte) (*Wait, resp.Reply)
	// Keyless executes a command that needs no state. If Handle is also set, only scripts use Keyless.
	Keyless func(args [][]byte, now time.Time) resp.Reply
	// Handle executes a command on the connection, the node or a database.
	Handle func(env *Env, args [][]byte) resp.Reply
	// Publish returns the message that the command sends, without its scope.
	Publish func(args [][]byte) pubsub.Message
	// InScript, unless nil, replaces Handle in a script.
	InScript func(node Inspector, args [][]byte) resp.Reply

	// Blind reports whether the command, unless it fails, overwrites the value regardless of what it
	// was. Such a write needs no read. Nil means never.
	Blind func(args [][]byte) bool
	// Undo is set for a pop whose elements can be redelivered. It returns the name and options of the command that
	// puts them back. See UndoPop.
	Undo func(args [][]byte) []string
	// ChangesContext reports whether later commands may run with another token, in another database than the
	// selected one, or only under a condition. It accepts args of any length. Nil means never.
	ChangesContext func(args [][]byte, selected int) bool
	// HasSecret reports whether the arguments may contain a token, and must not be shown. Nil means never.
	HasSecret func(args [][]byte) bool
	// Barrier makes Handle wait for all earlier commands, because it depends on their effects or
	// changes how they are executed or encoded.
	Barrier bool
	// Immediate makes the command execute inside MULTI instead of being queued.
	Immediate bool
}

// ApplyFunc executes a command on the entry of one key.
type ApplyFunc func(entry *Entry, args [][]byte, now time.Time) resp.Reply

// KeyArgs gives the positions of the keys among the arguments, where the command name is 0. A
// negative Last counts from the end: -1 is the last argument. First is 0 if there are no keys.
type KeyArgs struct{ First, Last, Step int }

// Flags describes a command in the terms of the COMMAND reply.
type Flags uint16

const (
	// Write marks commands that may change a value.
	Write Flags = 1 << iota
	// ReadOnly marks commands that only read values.
	ReadOnly
	// DenyOOM marks commands that may increase memory or disk usage.
	DenyOOM
	// Fast marks commands that run in constant time.
	Fast
	// NoScript marks commands that scripts may not call.
	NoScript
	// MovableKeys marks commands whose keys are not at fixed positions.
	MovableKeys
	// NoAuth marks commands that a client may send before it authenticates.
	NoAuth
	// NoMulti marks commands that are rejected inside MULTI.
	NoMulti
)

// Find returns the command with the given name, ignoring case.
func Find(name []byte) (*Command, bool) {
	var buffer [32]byte // longer than any name; it avoids an allocation per command
	if len(name) > len(buffer) {
		return nil, false
	}
	for i, c := range name {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		buffer[i] = c
	}
	c, found := byName[string(buffer[:len(name)])]
	return c, found
}

// Check returns an error reply and false if args, which includes the name, has the wrong length.
func (c *Command) Check(args [][]byte) (resp.Reply, bool) {
	if !hasArity(args, c.Arity) {
		return WrongArity(c.Name), false
	}
	if c.Subcommands != nil {
		name := lowerName(args[1])
		if arity, found := c.Subcommands[name]; found && !hasArity(args, arity) {
			return WrongArity(c.Name + "|" + name), false
		}
	}
	return resp.Reply{}, true
}

func hasArity(args [][]byte, arity int) bool {
	return len(args) == arity || arity < 0 && len(args) >= -arity
}

// Run executes a command that has Transact. A blocking command does not block.
func (c *Command) Run(tx Tx, args [][]byte) resp.Reply {
	if c.Wait != nil {
		if _, problem := c.Wait(args); problem.Kind == resp.Error {
			return problem
		}
	}
	return c.Transact(tx, args)
}

// Keys returns the keys that the command names, or an error reply if its key count is invalid. The result may
// be a part of args, and must not be modified.
func (c *Command) Keys(args [][]byte) ([][]byte, resp.Reply) {
	switch {
	case c.FindKeys != nil:
		return c.FindKeys(args)
	case c.Flags&MovableKeys != 0:
		return CountedKeys(args)
	}
	last := c.KeyArgs.Last
	if last < 0 {
		last += len(args)
	}
	first := c.KeyArgs.First
	last = min(last, len(args)-1)
	switch {
	case first == 0 || first > last:
		return nil, resp.Reply{}
	case c.KeyArgs.Step == 1:
		return args[first : last+1], resp.Reply{}
	}
	keys := make([][]byte, 0, (last-first)/c.KeyArgs.Step+1)
	for i := first; i <= last; i += c.KeyArgs.Step {
		keys = append(keys, args[i])
	}
	return keys, resp.Reply{}
}

// CountedKeys returns the keys of EVAL and its variants, which are preceded by their count.
func CountedKeys(args [][]byte) ([][]byte, resp.Reply) {
	n, ok := parseInteger(args[2])
	switch {
	case !ok:
		return nil, errNotInteger
	case n > int64(len(args)-3):
		return nil, resp.Errorf("ERR Number of keys can't be greater than number of args")
	case n < 0:
		return nil, resp.Errorf("ERR Number of keys can't be negative")
	}
	return args[3 : 3+n], resp.Reply{}
}

// AccessesKeys reports whether the command reads, lists or changes keys.
func (c *Command) AccessesKeys() bool { return c.Flags&(ReadOnly|Write|MovableKeys) != 0 }

// listsKeys reports whether the command reads a whole database, as SCAN does.
func (c *Command) listsKeys() bool { return c.Handle != nil && c.Flags&ReadOnly != 0 }

// CheckInScript returns an error reply and false for a command that Redis allows in scripts and snakes
// does not, because it acts on the connection or the node, or can take minutes.
func (c *Command) CheckInScript(args [][]byte) (resp.Reply, bool) {
	if c.Handle != nil && c.Keyless == nil && !c.listsKeys() {
		return resp.Errorf("%s %s cannot be called from a script", CodeUnsupported, bytes.ToUpper(args[0])), false
	}
	return resp.Reply{}, true
}

// WrongArity returns the error for a command with too few or too many arguments.
func WrongArity(name string) resp.Reply {
	return resp.Errorf("ERR wrong number of arguments for '%s' command", name)
}

// Unknown returns the error for a command that is not in the registry. args is the whole command.
func Unknown(args [][]byte) resp.Reply {
	if reply, ok := Unsupported(args[0]); ok {
		return reply
	}
	var rest []byte
	for _, arg := range args[1:] {
		if len(rest) >= maxQuoted {
			break
		}
		rest = fmt.Appendf(rest, "'%s' ", truncate(arg, maxQuoted-len(rest)))
	}
	reply := resp.Errorf("ERR unknown command '%s', with args beginning with: %s", truncate(args[0], maxQuoted), rest)
	_, reply.Lacks = FindMissing(args[0])
	return reply
}

// UnknownSubcommand returns the error for an unknown subcommand. args is the whole command.
func UnknownSubcommand(args [][]byte) resp.Reply {
	return resp.Errorf("ERR unknown subcommand '%s'. Try %s HELP.", truncate(args[1], maxQuoted),
		bytes.ToUpper(args[0])).Lacking(subcommandFeature(args))
}

// maxQuoted is how many bytes of client input an error message quotes.
const maxQuoted = 128

func truncate(text []byte, limit int) []byte { return text[:min(len(text), limit)] }

// isOption reports whether arg is the given option, ignoring case.
func isOption(arg []byte, option string) bool {
	return len(arg) == len(option) && bytes.EqualFold(arg, []byte(option))
}
