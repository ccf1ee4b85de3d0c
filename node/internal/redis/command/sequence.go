package command

import (
	"bytes"
	"slices"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// Runner executes the operations of a [Plan.Sequence]. Each has finished when its method returns.
type Runner interface {
	// Run executes a plan that has Apply.
	Run(plan Plan) resp.Reply
	// Call executes a valid command of the registry.
	Call(name string, args ...[]byte) resp.Reply
	// Database returns the number of the selected database.
	Database() int
	// CheckKey returns an error reply if a name is invalid or outside the token's scope.
	CheckKey(database int, name []byte) resp.Reply
}

func isZeroOrError(r resp.Reply) bool { return r.Kind == resp.Error || r.Integer == 0 }

// planSetMove plans SMOVE source destination member.
func planSetMove(args [][]byte) Plan {
	source := args[1]
	destination := args[2]
	if bytes.Equal(source, destination) {
		return planWhole(source, args, onSet(smove))
	}
	return Plan{Sequence: func(r Runner) resp.Reply {
		if exists := r.Call("exists", source); isZeroOrError(exists) {
			return exists
		}
		if size := r.Call("scard", destination); size.Kind == resp.Error {
			return size
		}
		if found := r.Call("sismember", source, args[3]); isZeroOrError(found) {
			return found
		}
		if added := r.Call("sadd", destination, args[3]); added.Kind == resp.Error {
			return added
		}
		return r.Call("srem", source, args[3])
	}}
}

// planListMove plans LMOVE source destination LEFT|RIGHT LEFT|RIGHT or RPOPLPUSH source destination.
func planListMove(args [][]byte) Plan {
	source := args[1]
	destination := args[2]
	if bytes.Equal(source, destination) {
		return planWhole(source, args, onList(rotate))
	}
	return Plan{Sequence: func(r Runner) resp.Reply {
		from, to, ok := parseMove(args)
		if !ok {
			return errSyntax
		}
		switch length := r.Call("llen", source); {
		case length.Kind == resp.Error:
			return length
		case length.Integer == 0:
			return null
		}
		if length := r.Call("llen", destination); length.Kind == resp.Error {
			return length
		}
		element := r.Call(from.prefix()+"pop", source)
		if element.Kind != resp.Bulk {
			return element
		}
		return unlessFailed([]resp.Reply{r.Call(to.prefix()+"push", destination, element.Text)}, element)
	}}
}

// prefix returns the first letter of the push and pop commands for a side.
func (s side) prefix() string {
	if s == right {
		return "r"
	}
	return "l"
}

// popFromFirst returns the sequence for LMPOP or ZMPOP, which tries one key at a time.
func popFromFirst(name []byte, keys, options [][]byte) func(Runner) resp.Reply {
	return func(r Runner) resp.Reply {
		for _, key := range keys {
			reply := r.Call(string(name), slices.Concat([][]byte{[]byte("1"), key}, options)...)
			if reply.Kind != resp.NullArray {
				return reply
			}
		}
		return nullArray
	}
}

// setIfAllAbsent returns the sequence for MSETNX, which is EXISTS followed by MSET.
func setIfAllAbsent(pairs [][]byte) func(Runner) resp.Reply {
	return func(r Runner) resp.Reply {
		var keys [][]byte
		for pair := range slices.Chunk(pairs, 2) {
			keys = append(keys, pair[0])
		}
		switch found := r.Call("exists", keys...); {
		case found.Kind == resp.Error:
			return found
		case found.Integer > 0:
			return number(0)
		}
		if reply := r.Call("mset", pairs...); reply.Kind == resp.Error {
			return reply
		}
		return number(1)
	}
}
