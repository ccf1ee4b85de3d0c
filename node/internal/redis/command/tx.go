package command

import (
	"slices"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// TxFunc executes a command on several keys. It runs again from the start if its transaction is repeated.
type TxFunc func(tx Tx, args [][]byte) resp.Reply

// Tx is the transaction of one command. It identifies a key by its index in the result of [Command.Keys], so
// a handler can reach only the keys that its row declares.
type Tx interface {
	// CheckKeys returns an error reply if any key of the command is invalid or outside the token's scope.
	CheckKeys() resp.Reply
	// CheckDatabase returns an error reply unless number is that of the selected database.
	CheckDatabase(number int) resp.Reply
	// Apply executes one step of the command on a key, and stores the entry if it has changed. If CheckKeys fails,
	// Apply returns its error instead. A step that exceeds a limit aborts the transaction, and does not return.
	Apply(key int, apply ApplyFunc, args [][]byte) resp.Reply
	// ApplyAs is Apply for a step that has other effects than the row of the command declares.
	ApplyAs(effects Traits, key int, apply ApplyFunc, args [][]byte) resp.Reply
	// Rename moves a value that a step has found to another key, together with its pages and held elements.
	Rename(from, to int)
}

const (
	// sourceKey and destinationKey are the keys of a command such as RENAME source destination.
	sourceKey, destinationKey = 0, 1
	// resultKey is the destination of a command such as SUNIONSTORE, which names it before its inputs.
	resultKey = 0
)

// maxStepBytes limits what the steps of one command return. The limit on reads does not, because a command
// can name a key many times.
const maxStepBytes = 64 << 20

var errTooMuchData = resp.Errorf("%s the keys of the command hold too much data; use fewer keys at a time",
	CodeTooLarge)

// collect returns the replies of count steps, even if some fail. If a key is invalid or the replies are too large,
// it returns only that error.
func collect(tx Tx, count int, step func(i int) resp.Reply) []resp.Reply {
	if problem := tx.CheckKeys(); problem.Kind == resp.Error {
		return []resp.Reply{problem}
	}
	replies := make([]resp.Reply, count)
	size := int64(0)
	for i := range replies {
		replies[i] = step(i)
		if size += ReplySize(replies[i]); i > 0 && size > maxStepBytes {
			return []resp.Reply{errTooMuchData}
		}
	}
	return replies
}

// sumOver returns the handler of a command such as DEL key [key ...], which adds up the replies for its keys.
func sumOver(apply ApplyFunc) TxFunc {
	return func(tx Tx, args [][]byte) resp.Reply {
		replies := collect(tx, len(args)-1, func(i int) resp.Reply { return tx.Apply(i, apply, nil) })
		total := int64(0)
		for _, r := range replies {
			total += r.Integer
		}
		return unlessFailed(resp.Number(total), replies...)
	}
}

// unlessFailed returns success, or the first error among replies.
func unlessFailed(success resp.Reply, replies ...resp.Reply) resp.Reply {
	if i := slices.IndexFunc(replies, func(r resp.Reply) bool { return r.Kind == resp.Error }); i >= 0 {
		return replies[i]
	}
	return success
}

func isZeroOrError(r resp.Reply) bool { return r.Kind == resp.Error || r.Integer == 0 }
