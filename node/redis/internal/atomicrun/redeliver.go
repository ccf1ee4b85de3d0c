package atomicrun

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/protocol7/snakes/node/internal/atomicdb"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/resp"
)

// CreditPop lets the client record the job that the last command has popped, even if space has run out.
func (r *Runner) CreditPop(cmd *command.Command) {
	if r.changedKey != "" && cmd.Has(command.Pops) {
		r.Tx.CreditPop()
	}
}

// Hold holds the elements that the last command has popped, if the database redelivers them. It returns 0
// otherwise. A hold is the command that adds the elements again, without its key. Each argument is preceded
// by its length.
func (r *Runner) Hold(cmd *command.Command, args [][]byte, reply resp.Reply) atomicdb.HoldID {
	if r.changedKey == "" || !r.Tx.Settings().Redeliver {
		return 0
	}
	var encoded []byte
	for _, arg := range cmd.UndoPop(args, reply) {
		encoded = append(binary.AppendUvarint(encoded, uint64(len(arg))), arg...)
	}
	if encoded == nil {
		return 0
	}
	return r.Tx.Hold(r.changedKey, encoded, r.changedEnds)
}

var errBadHold = errors.New("the held elements of a pop are invalid")

// Redeliver implements atomicdb.Config.Redeliver. It discards the elements if the key has another type by now.
func Redeliver(tx *atomicdb.Tx, key string, encoded []byte, ends int64) error {
	var args [][]byte
	for len(encoded) > 0 {
		length, n := binary.Uvarint(encoded)
		if n <= 0 || length > uint64(len(encoded)-n) {
			return errBadHold
		}
		args = append(args, bytes.Clone(encoded[n:][:length]))
		encoded = encoded[n:][length:]
	}
	if len(args) < 2 {
		return errBadHold
	}
	cmd, found := command.Find(args[0])
	if !found || cmd.Apply == nil {
		return errBadHold
	}
	existed := tx.Get(key).Exists
	(&Runner{Tx: tx}).apply(cmd, key, cmd.Apply, slices.Insert(args, 1, []byte(key)))
	if v := *tx.Get(key); !existed && v.Exists {
		v.Ends = ends
		tx.Put(key, v)
	}
	return nil
}
