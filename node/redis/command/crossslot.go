package command

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/protocol7/snakes/node/redis/resp"
)

const (
	// createCommand stands for the command that makes the client's database atomic, until AdviseFor replaces it.
	createCommand = "'snakes db create NUMBER --atomic'"
	// AtomicAdvice follows the reason in the error for a request that works in an atomic database.
	AtomicAdvice = " Use an atomic database: run " + createCommand + "."
)

// AdviseFor completes the advice in an error reply for a client of the given database. Other replies are returned
// unchanged.
func AdviseFor(reply resp.Reply, database int) resp.Reply {
	before, after, found := bytes.Cut(reply.Text, []byte(createCommand))
	if !found {
		return reply
	}
	advice := "'snakes db create " + strconv.Itoa(database) + " --atomic'"
	reply.Text = slices.Concat(before, []byte(advice), after)
	return reply
}

const (
	// keysLabel precedes the keys in a CROSSSLOT error.
	keysLabel = " Keys: "
	// An error names at most maxNamedKeys keys, and maxNamedBytes bytes of each.
	maxNamedKeys  = 5
	maxNamedBytes = 100
)

// IsCrossSlot reports whether reply is a CROSSSLOT error.
func IsCrossSlot(reply resp.Reply) bool {
	return reply.Kind == resp.Error && bytes.HasPrefix(reply.Text, []byte(CodeCrossSlot+" "))
}

// KeyNames collects the keys for a CROSSSLOT error. It keeps copies, whose number and size are bounded.
type KeyNames [][]byte

// With returns n with further keys, without duplicates. Like append, it may modify the array of n.
func (n KeyNames) With(keys ...[]byte) KeyNames {
	for _, key := range keys {
		if len(n) > maxNamedKeys {
			break
		}
		key = key[:min(len(key), maxNamedBytes+1)]
		if !slices.ContainsFunc(n, func(name []byte) bool { return bytes.Equal(name, key) }) {
			n = append(n, bytes.Clone(key))
		}
	}
	return n
}

// AddTo appends the keys to a CROSSSLOT error that names none yet. It returns other replies unchanged.
func (n KeyNames) AddTo(reply resp.Reply) resp.Reply {
	if len(n) == 0 || !IsCrossSlot(reply) || bytes.Contains(reply.Text, []byte(keysLabel)) {
		return reply
	}
	text := slices.Concat(bytes.TrimSuffix(reply.Text, []byte(".")), []byte("."+keysLabel))
	for i, name := range n[:min(len(n), maxNamedKeys)] {
		if i > 0 {
			text = append(text, ", "...)
		}
		text = strconv.AppendQuote(text, string(name[:min(len(name), maxNamedBytes)]))
		if len(name) > maxNamedBytes {
			text = append(text, "..."...)
		}
	}
	if len(n) > maxNamedKeys {
		text = append(text, " and more"...)
	}
	reply.Text = text
	return reply
}
