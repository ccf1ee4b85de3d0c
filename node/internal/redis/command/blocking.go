package command

import (
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/token"
)

var keysBeforeTimeout = KeyArgs{1, -2, 1}

// blockingCommands is the part of the registry that holds the blocking pops.
var blockingCommands = []Command{
	{
		Name: "blpop", Arity: -3, Flags: Write, Role: token.Write, KeyArgs: keysBeforeTimeout,
		Plan: planBlockingPop("lpop"), Traits: Blocks | Removes | Pops, Undo: undoWith("lpush"),
		Type:  collection.List,
		Since: "2.0.0", Group: "list", Summary: "Removes the first element and returns it, or waits for one",
	},
	{
		Name: "brpop", Arity: -3, Flags: Write, Role: token.Write, KeyArgs: keysBeforeTimeout,
		Plan: planBlockingPop("rpop"), Traits: Blocks | Removes | Pops, Undo: undoWith("rpush"),
		Type:  collection.List,
		Since: "2.0.0", Group: "list", Summary: "Removes the last element and returns it, or waits for one",
	},
	{
		Name: "blmove", Arity: 6, Flags: Write | DenyOOM, Role: token.Write, KeyArgs: twoKeys,
		Plan: planBlockingMove, Traits: Blocks | Pops | Pushes, Type: collection.List,
		Since: "6.2.0", Group: "list", Summary: "Moves an element to another list, or waits for one",
	},
	{
		Name: "brpoplpush", Arity: 4, Flags: Write | DenyOOM, Role: token.Write, KeyArgs: twoKeys,
		Plan: planBlockingMove, Traits: Blocks | Pops | Pushes, Type: collection.List,
		Since: "2.2.0", Group: "list", Summary: "Moves the last element to another list, or waits for one",
	},
	{
		Name: "blmpop", Arity: -5, Flags: Write | MovableKeys, Role: token.Write, FindKeys: blockingPopKeys,
		Plan:   planBlockingMultiPop("lmpop", planMultiPop(collection.List, "left", "right", elementsReply)),
		Traits: Blocks | Removes | Pops, Undo: undoMultiPop, Type: collection.List,
		Since: "7.0.0", Group: "list", Summary: "Removes elements and returns them, or waits for one",
	},
	{
		Name: "bzpopmin", Arity: -3, Flags: Write | Fast, Role: token.Write, KeyArgs: keysBeforeTimeout,
		Plan: planBlockingPop("zpopmin"), Traits: Blocks | Removes,
		Undo: undoWith("zadd", "nx"), Type: collection.SortedSet,
		Since: "5.0.0", Group: "sorted-set", Summary: "Removes the member with the lowest score, or waits for one",
	},
	{
		Name: "bzpopmax", Arity: -3, Flags: Write | Fast, Role: token.Write, KeyArgs: keysBeforeTimeout,
		Plan: planBlockingPop("zpopmax"), Traits: Blocks | Removes,
		Undo: undoWith("zadd", "nx"), Type: collection.SortedSet,
		Since: "5.0.0", Group: "sorted-set", Summary: "Removes the member with the highest score, or waits for one",
	},
	{
		Name: "bzmpop", Arity: -5, Flags: Write | MovableKeys, Role: token.Write, FindKeys: blockingPopKeys,
		Plan:   planBlockingMultiPop("zmpop", planMultiPop(collection.SortedSet, "min", "max", nestedScoresReply)),
		Traits: Blocks | Removes, Undo: undoWith("zadd", "nx"), Type: collection.SortedSet,
		Since: "7.0.0", Group: "sorted-set", Summary: "Removes members and returns them, or waits for one",
	},
}

// waitFor makes a valid plan block on keys. timeout is in seconds.
func waitFor(plan Plan, keys [][]byte, timeout []byte) Plan {
	const century = 100 * 365 * 24 * time.Hour
	seconds, err := strconv.ParseFloat(string(timeout), 64)
	if whole, wholeErr := strconv.ParseInt(string(timeout), 0, 64); err != nil && wholeErr == nil {
		seconds = float64(whole) // hexadecimal
		err = nil
	}
	switch {
	case plan.Apply == nil && plan.Sequence == nil:
		return plan
	case err != nil || math.IsNaN(seconds):
		return Plan{Reply: resp.Errorf("ERR timeout is not a float or out of range")}
	case seconds < 0:
		return Plan{Reply: resp.Errorf("ERR timeout is negative")}
	case seconds*1000 >= math.MaxInt64:
		return Plan{Reply: resp.Errorf("ERR timeout is out of range")}
	}
	milliseconds := math.Ceil(min(seconds, century.Seconds()) * 1000)
	plan.Wait = &Wait{Keys: keys, Timeout: time.Duration(milliseconds) * time.Millisecond}
	return plan
}

// planBlockingPop returns the Plan function of BLPOP, BRPOP, BZPOPMIN or BZPOPMAX key [key ...] timeout. pop
// is the command that does not block.
func planBlockingPop(pop string) planFunc {
	return func(args [][]byte) Plan {
		keys := args[1 : len(args)-1]
		popFirst := func(r Runner) resp.Reply {
			for _, key := range keys {
				switch reply := r.Call(pop, key); {
				case reply.Kind == resp.Error:
					return reply
				case reply.Kind == resp.Bulk:
					return resp.List(resp.Value(key), reply)
				case len(reply.Items) > 0:
					return resp.List(resp.Value(key), reply.Items[0], reply.Items[1])
				}
			}
			return nullArray
		}
		return waitFor(Plan{Sequence: popFirst}, keys, args[len(args)-1])
	}
}

// planBlockingMove plans BLMOVE source destination LEFT|RIGHT LEFT|RIGHT timeout or BRPOPLPUSH source
// destination timeout.
func planBlockingMove(args [][]byte) Plan {
	move := args[:len(args)-1]
	if _, _, ok := parseMove(move); !ok {
		return Plan{Reply: errSyntax}
	}
	return waitFor(planListMove(move), args[1:2], args[len(args)-1])
}

// planBlockingMultiPop returns the Plan function of BLMPOP or BZMPOP, which take a timeout and then the
// arguments of the command pop.
func planBlockingMultiPop(pop string, planPop planFunc) planFunc {
	return func(args [][]byte) Plan {
		keys, _ := blockingPopKeys(args) // planPop reports the error
		return waitFor(planPop(slices.Concat([][]byte{[]byte(pop)}, args[2:])), keys, args[1])
	}
}

func blockingPopKeys(args [][]byte) ([][]byte, resp.Reply) { return popKeys(args[1:]) }
