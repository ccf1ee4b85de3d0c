package txrun

import (
	"bytes"
	"errors"
	"slices"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// finishPop is called after a command that is a transaction of its own. If that has popped a job, it lets the
// client record the job even if space has run out, and holds the elements if the database redelivers them.
func (r *runner) finishPop(c *pipeline.Call, reply resp.Reply) {
	if r.changedKey == "" {
		return
	}
	if c.Command.Has(command.Pops) {
		r.tx.ShareAllowance()
	}
	settings := r.tx.Settings()
	if c.Command.Undo == nil || settings.NoRedelivery {
		return
	}
	if settings.Redeliver || hasPoppedOnlyJobs(r.changedKey, c, reply) {
		r.held = r.tx.Hold(r.changedKey, encodeUndo(c, reply), r.changedEnds)
	}
}

// hasPoppedOnlyJobs reports whether a pop has taken elements of a list that are all jobs.
func hasPoppedOnlyJobs(key string, c *pipeline.Call, reply resp.Reply) bool {
	if !c.Command.Has(command.Pops) {
		return false
	}
	elements := c.Command.UndoPop(c.Args, reply)[1:] // after LPUSH or RPUSH
	return !slices.ContainsFunc(elements, func(element []byte) bool { return !isJob(key, element) })
}

// encodeUndo returns the command that adds the elements of a pop again, without its key. Each argument is preceded by
// its length.
func encodeUndo(c *pipeline.Call, reply resp.Reply) (encoded []byte) {
	for _, arg := range c.Command.UndoPop(c.Args, reply) {
		encoded = fields.Append(encoded, arg)
	}
	return encoded
}

var errBadHold = errors.New("the held elements of a pop are invalid")

// Redeliver implements engine.Config.Redeliver. It discards the elements if the key has another type by now.
func Redeliver(tx *engine.Tx, key string, encoded []byte, ends int64) error {
	var args [][]byte
	r := fields.NewReader(encoded)
	for len(r.Rest()) > 0 {
		args = append(args, bytes.Clone(r.Bytes()))
	}
	if !r.IsComplete() || len(args) < 2 {
		return errBadHold
	}
	cmd, found := command.Find(args[0])
	if !found || cmd.Apply == nil {
		return errBadHold
	}
	existed := tx.Get(key).Exists
	args = slices.Insert(args, 1, []byte(key))
	(&runner{Config: new(Config), tx: tx}).apply(cmd.Effects(args), key, cmd.Apply, args)
	if v := *tx.Get(key); !existed && v.Exists {
		v.Ends = ends
		tx.Put(key, v)
	}
	return nil
}
