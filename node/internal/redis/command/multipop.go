package command

import (
	"slices"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// multiPop is LMPOP or ZMPOP numkeys key [key ...] side [COUNT count].
type multiPop struct {
	kind                collection.Type
	leftName, rightName string
	reply               func(popped []member) resp.Reply
}

var (
	lmpop = multiPop{collection.List, "left", "right", elementsReply}
	zmpop = multiPop{collection.SortedSet, "min", "max", nestedScoresReply}
)

// parse returns the arguments of the command, or an error reply.
func (p multiPop) parse(args [][]byte) (keys [][]byte, from side, count int64, problem resp.Reply) {
	if keys, problem = popKeys(args); problem.Kind == resp.Error {
		return nil, left, 0, problem
	}
	options := args[2+len(keys):]
	from, ok := parseSide(options[0], p.leftName, p.rightName)
	count = 1
	if ok && len(options) >= 3 && isOption(options[1], "count") {
		if count, ok = parseAtLeast(options[2], 1); !ok {
			return nil, left, 0, resp.Errorf("ERR count should be greater than 0")
		}
		options = options[2:]
	}
	if !ok || len(options) > 1 {
		return nil, left, 0, errSyntax
	}
	return keys, from, count, resp.Reply{}
}

// run is the handler of the command.
func (p multiPop) run(tx Tx, args [][]byte) resp.Reply {
	keys, from, count, problem := p.parse(args)
	if problem.Kind == resp.Error {
		return problem
	}
	return popFirst(tx, p.kind, keys, func(c *members) resp.Reply {
		return resp.List(p.reply(c.pop(count, from)))
	})
}

// popFirst applies pop to the first key that has members. It returns that key, followed by the items from pop.
func popFirst(tx Tx, kind collection.Type, keys [][]byte, pop func(*members) resp.Reply) resp.Reply {
	step := on(kind, func(c *members, _ [][]byte) resp.Reply {
		if c.Len() == 0 {
			return nullArray
		}
		return pop(c)
	})
	for i, key := range keys {
		switch reply := tx.Apply(i, step, nil); reply.Kind {
		case resp.Error:
			return reply
		case resp.Array:
			return resp.List(slices.Insert(reply.Items, 0, resp.Value(key))...)
		}
	}
	return nullArray
}

var errNumKeys = resp.Errorf("ERR numkeys should be greater than 0")

// popKeys returns the keys of LMPOP or ZMPOP, after which there is at least one more argument.
func popKeys(args [][]byte) ([][]byte, resp.Reply) {
	n, ok := parseAtLeast(args[1], 1)
	switch {
	case !ok:
		return nil, errNumKeys
	case n > int64(len(args)-3):
		return nil, errSyntax
	}
	return args[2 : 2+n], resp.Reply{}
}

func elementsReply(list []member) resp.Reply { return namesReply(resp.Array, list) }
