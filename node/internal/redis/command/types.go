package command

import (
	"bytes"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

var (
	errWrongType      = resp.Errorf("WRONGTYPE Operation against a key holding the wrong kind of value")
	errNoSuchKey      = resp.Errorf("ERR no such key")
	errNoSuchDatabase = resp.Errorf("ERR DB index is out of range")
)

// wrongType returns the reply to a command on a key of another type. Redis validates the arguments first,
// so the caller passes the reply that the command gives for a missing key.
func wrongType(forMissingKey resp.Reply) resp.Reply {
	if text := forMissingKey.Text; forMissingKey.Kind == resp.Error && bytes.HasPrefix(text, []byte("ERR ")) &&
		!bytes.Equal(text, errNoSuchKey.Text) {
		return forMissingKey
	}
	return errWrongType
}

// onString returns the handler of a command that reads the value as a string.
func onString(apply ApplyFunc) ApplyFunc {
	return func(entry *Entry, args [][]byte, now time.Time) resp.Reply {
		if entry.Type != collection.String {
			return wrongType(apply(&Entry{MaxValue: entry.MaxValue}, args, now))
		}
		return apply(entry, args, now)
	}
}

func onHash(apply collectionFunc) ApplyFunc      { return on(collection.Hash, apply) }
func onSet(apply collectionFunc) ApplyFunc       { return on(collection.Set, apply) }
func onSortedSet(apply collectionFunc) ApplyFunc { return on(collection.SortedSet, apply) }
func onList(apply collectionFunc) ApplyFunc      { return on(collection.List, apply) }

// wrongArityOf is WrongArity for a handler that serves several commands.
func wrongArityOf(args [][]byte) resp.Reply { return WrongArity(string(bytes.ToLower(args[0]))) }
