package command

import (
	"encoding/binary"
	"math"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// bitOperation is a truth table, which saves a call for each word. Each field is the result for the bits that are set
// in both operands, in exactly one, or in neither.
type bitOperation struct{ both, one, neither uint64 }

var bitOperations = map[string]bitOperation{
	"and": {both: math.MaxUint64},
	"or":  {both: math.MaxUint64, one: math.MaxUint64},
	"xor": {one: math.MaxUint64},
	"not": {neither: math.MaxUint64}, // the other operand is zero
}

func (op bitOperation) of(a, b uint64) uint64 { return op.both&a&b | op.one&(a^b) | op.neither&^(a|b) }

// apply combines next into the start of result, which must not be shorter.
func (op bitOperation) apply(result, next []byte) {
	order := binary.LittleEndian
	i := 0
	for ; i+8 <= len(next); i += 8 {
		word := result[i : i+8]
		order.PutUint64(word, op.of(order.Uint64(word), order.Uint64(next[i:i+8])))
	}
	for ; i < len(next); i++ {
		result[i] = byte(op.of(uint64(result[i]), uint64(next[i])))
	}
}

// bitOp executes BITOP AND|OR|XOR|NOT destination key [key ...]. Shorter values are padded with zeros.
func bitOp(tx Tx, args [][]byte) resp.Reply {
	name := lowerName(args[1])
	op, isKnown := bitOperations[name]
	switch {
	case !isKnown:
		return errSyntax
	case name == "not" && len(args) != 4:
		return resp.Errorf("ERR BITOP NOT must be called with a single source key.")
	}
	operands := readStrings(tx, 1, len(args)-3)
	length := 0
	for _, value := range operands {
		if value.Kind == resp.Error {
			return value
		}
		length = max(length, len(value.Text))
	}
	if length == 0 {
		return unlessFailed(number(0), tx.ApplyAs(Deletes, resultKey, del, nil))
	}
	var first []byte
	if name != "not" {
		first = operands[0].Text
		operands = operands[1:]
	}
	result := extended(first, int64(length))
	for _, value := range operands {
		op.apply(result, value.Text)
		if name == "and" {
			clear(result[len(value.Text):])
		}
	}
	return unlessFailed(number(length), tx.ApplyAs(Overwrites, resultKey, set, [][]byte{args[0], args[2], result}))
}
