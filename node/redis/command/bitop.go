package command

import (
	"strings"

	"github.com/protocol7/snakes/node/redis/resp"
)

var bitOperations = map[string]func(result, next byte) byte{
	"and": func(result, next byte) byte { return result & next },
	"or":  func(result, next byte) byte { return result | next },
	"xor": func(result, next byte) byte { return result ^ next },
	"not": func(_, next byte) byte { return ^next },
}

// planBitOp plans BITOP AND|OR|XOR|NOT destination key [key ...]. Shorter values are padded with zeros.
func planBitOp(_ *Env, args [][]byte) Plan {
	name := strings.ToLower(string(args[1]))
	combine := bitOperations[name]
	switch {
	case combine == nil:
		return Plan{Reply: errSyntax}
	case name == "not" && len(args) != 4:
		return Plan{Reply: resp.Errorf("ERR BITOP NOT must be called with a single source key.")}
	}
	return Plan{Sequence: func(r Runner) resp.Reply {
		values := r.Run(Plan{Apply: onString(get), Args: args[3:], Width: 1, Join: joinList, ReadOnly: true})
		if values.Kind == resp.Error {
			return values
		}
		var result []byte
		for n, value := range values.Items {
			result = append(result, make([]byte, max(0, len(value.Text)-len(result)))...)
			if n == 0 && name != "not" {
				copy(result, value.Text)
				continue
			}
			for i, b := range value.Text {
				result[i] = combine(result[i], b)
			}
			if name == "and" {
				clear(result[len(value.Text):])
			}
		}
		if len(result) == 0 {
			return unlessFailed([]resp.Reply{r.Call("del", args[2])}, number(0))
		}
		return unlessFailed([]resp.Reply{r.Call("set", args[2], result)}, number(len(result)))
	}}
}
