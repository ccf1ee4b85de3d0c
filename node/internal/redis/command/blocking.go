package command

import (
	"math"
	"strconv"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/token"
)

// Wait describes how a command blocks while its reply is null.
type Wait struct {
	// Keys are the keys whose changes can unblock the command.
	Keys [][]byte
	// Timeout is zero if the command waits indefinitely.
	Timeout time.Duration
	// First and Retry, unless nil, replace Command.Transact for the first attempt and for the later attempts. XREAD
	// uses them to replace "$" by the ID that its first attempt has found.
	First, Retry TxFunc
	// Resolved is set by XREAD. Each run of First updates it to the arguments that Retry uses.
	Resolved [][]byte
	// Group is set by XREADGROUP, and is equal for commands that wait for the same entries. Such a command also
	// stops waiting if a key is deleted or gets another type.
	Group string
}

// WaitOf returns how a call of the command blocks, or nil if it does not block or is invalid.
func (c *Command) WaitOf(args [][]byte) *Wait {
	if c.Wait == nil {
		return nil
	}
	wait, _ := c.Wait(args) // Run reports the error
	return wait
}

var keysBeforeTimeout = KeyArgs{1, -2, 1}

// blockingCommands is the part of the registry that holds the blocking pops.
var blockingCommands = []Command{
	{
		Name: "blpop", Arity: -3, Flags: Write, Role: token.Write, KeyArgs: keysBeforeTimeout,
		Transact: blockingPop(collection.List, left), Wait: waitForPop, Traits: Removes | Pops,
		Undo: undoWith("lpush"), Type: collection.List,
		Since: "2.0.0", Group: "list", Summary: "Removes the first element and returns it, or waits for one",
	},
	{
		Name: "brpop", Arity: -3, Flags: Write, Role: token.Write, KeyArgs: keysBeforeTimeout,
		Transact: blockingPop(collection.List, right), Wait: waitForPop, Traits: Removes | Pops,
		Undo: undoWith("rpush"), Type: collection.List,
		Since: "2.0.0", Group: "list", Summary: "Removes the last element and returns it, or waits for one",
	},
	{
		Name: "blmove", Arity: 6, Flags: Write | DenyOOM, Role: token.Write, KeyArgs: twoKeys,
		Transact: blockingMove, Wait: waitForMove, Traits: Pops | Pushes, Type: collection.List,
		Since: "6.2.0", Group: "list", Summary: "Moves an element to another list, or waits for one",
	},
	{
		Name: "brpoplpush", Arity: 4, Flags: Write | DenyOOM, Role: token.Write, KeyArgs: twoKeys,
		Transact: blockingMove, Wait: waitForMove, Traits: Pops | Pushes, Type: collection.List,
		Since: "2.2.0", Group: "list", Summary: "Moves the last element to another list, or waits for one",
	},
	{
		Name: "blmpop", Arity: -5, Flags: Write | MovableKeys, Role: token.Write, FindKeys: blockingPopKeys,
		Transact: lmpop.runBlocking, Wait: lmpop.wait,
		Traits: Removes | Pops, Undo: undoMultiPop, Type: collection.List,
		Since: "7.0.0", Group: "list", Summary: "Removes elements and returns them, or waits for one",
	},
	{
		Name: "bzpopmin", Arity: -3, Flags: Write | Fast, Role: token.Write, KeyArgs: keysBeforeTimeout,
		Transact: blockingPop(collection.SortedSet, left), Wait: waitForPop, Traits: Removes,
		Undo: undoWith("zadd", "nx"), Type: collection.SortedSet,
		Since: "5.0.0", Group: "sorted-set", Summary: "Removes the member with the lowest score, or waits for one",
	},
	{
		Name: "bzpopmax", Arity: -3, Flags: Write | Fast, Role: token.Write, KeyArgs: keysBeforeTimeout,
		Transact: blockingPop(collection.SortedSet, right), Wait: waitForPop, Traits: Removes,
		Undo: undoWith("zadd", "nx"), Type: collection.SortedSet,
		Since: "5.0.0", Group: "sorted-set", Summary: "Removes the member with the highest score, or waits for one",
	},
	{
		Name: "bzmpop", Arity: -5, Flags: Write | MovableKeys, Role: token.Write, FindKeys: blockingPopKeys,
		Transact: zmpop.runBlocking, Wait: zmpop.wait,
		Traits: Removes, Undo: undoWith("zadd", "nx"), Type: collection.SortedSet,
		Since: "7.0.0", Group: "sorted-set", Summary: "Removes members and returns them, or waits for one",
	},
}

// waitFor returns a Wait for keys, or an error reply. timeout is in seconds.
func waitFor(keys [][]byte, timeout []byte) (*Wait, resp.Reply) {
	const century = 100 * 365 * 24 * time.Hour
	seconds, err := strconv.ParseFloat(string(timeout), 64)
	if whole, wholeErr := strconv.ParseInt(string(timeout), 0, 64); err != nil && wholeErr == nil {
		seconds = float64(whole) // hexadecimal
		err = nil
	}
	switch {
	case err != nil || math.IsNaN(seconds):
		return nil, resp.Errorf("ERR timeout is not a float or out of range")
	case seconds < 0:
		return nil, resp.Errorf("ERR timeout is negative")
	case seconds*1000 >= math.MaxInt64:
		return nil, resp.Errorf("ERR timeout is out of range")
	}
	milliseconds := math.Ceil(min(seconds, century.Seconds()) * 1000)
	return &Wait{Keys: keys, Timeout: time.Duration(milliseconds) * time.Millisecond}, resp.Reply{}
}

// blockingPop returns the handler of BLPOP, BRPOP, BZPOPMIN or BZPOPMAX key [key ...] timeout.
func blockingPop(kind collection.Type, from side) TxFunc {
	pop := func(c *members) resp.Reply {
		if kind == collection.SortedSet {
			return scoresReply(resp.Array, c.pop(1, from))
		}
		return elementsReply(c.pop(1, from))
	}
	return func(tx Tx, args [][]byte) resp.Reply { return popFirst(tx, kind, args[1:len(args)-1], pop) }
}

func waitForPop(args [][]byte) (*Wait, resp.Reply) {
	return waitFor(args[1:len(args)-1], args[len(args)-1])
}

// blockingMove executes BLMOVE source destination LEFT|RIGHT LEFT|RIGHT timeout or BRPOPLPUSH source
// destination timeout.
func blockingMove(tx Tx, args [][]byte) resp.Reply { return lmove(tx, args[:len(args)-1]) }

func waitForMove(args [][]byte) (*Wait, resp.Reply) {
	if _, _, ok := parseMove(args[:len(args)-1]); !ok {
		return nil, errSyntax
	}
	return waitFor(args[1:2], args[len(args)-1])
}

// runBlocking executes BLMPOP or BZMPOP, which take a timeout and then the arguments of LMPOP or ZMPOP.
func (p multiPop) runBlocking(tx Tx, args [][]byte) resp.Reply { return p.run(tx, args[1:]) }

func (p multiPop) wait(args [][]byte) (*Wait, resp.Reply) {
	keys, _, _, problem := p.parse(args[1:])
	if problem.Kind == resp.Error {
		return nil, problem
	}
	return waitFor(keys, args[1])
}

func blockingPopKeys(args [][]byte) ([][]byte, resp.Reply) { return popKeys(args[1:]) }
