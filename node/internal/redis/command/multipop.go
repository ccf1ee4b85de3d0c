package command

import (
	"bytes"
	"slices"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// planMultiPop returns the Plan function of LMPOP or ZMPOP numkeys key [key ...] side [COUNT count]. The
// arguments name the sides and build the reply for the popped members.
func planMultiPop(
	kind collection.Type, leftName, rightName string, reply func([]member) resp.Reply,
) planFunc {
	return func(args [][]byte) Plan {
		keys, problem := popKeys(args)
		if problem.Kind == resp.Error {
			return Plan{Reply: problem}
		}
		options := args[2+len(keys):]
		from, ok := parseSide(options[0], leftName, rightName)
		count := int64(1)
		if ok && len(options) >= 3 && isOption(options[1], "count") {
			if count, ok = parseAtLeast(options[2], 1); !ok {
				return Plan{Reply: resp.Errorf("ERR count should be greater than 0")}
			}
			options = options[2:]
		}
		if !ok || len(options) > 1 {
			return Plan{Reply: errSyntax}
		}
		if !areSame(keys) {
			return Plan{Sequence: popFromFirst(args[0], keys, args[2+len(keys):])}
		}
		return planStep(keys[0], on(kind, func(c *members, _ [][]byte) resp.Reply {
			if c.Len() == 0 {
				return nullArray
			}
			return resp.List(resp.Value(keys[0]), reply(c.pop(count, from)))
		}))
	}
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

// areSame reports whether keys names at most one distinct key.
func areSame(keys [][]byte) bool {
	return !slices.ContainsFunc(keys, func(key []byte) bool { return !bytes.Equal(key, keys[0]) })
}
