package command

import (
	"time"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// oneEntry is a Runner for which all keys refer to the same entry.
type oneEntry struct {
	entry *Entry
	now   time.Time
}

// applyToOne executes a command whose keys all refer to entry.
func (c *Command) applyToOne(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	switch {
	case c.Apply != nil:
		return c.Apply(entry, args, now)
	case c.Keyless != nil:
		return c.Keyless(args, now)
	}
	return oneEntry{entry, now}.Run(c.Plan(args))
}

func (r oneEntry) Run(plan Plan) resp.Reply {
	switch {
	case plan.Sequence != nil:
		return plan.Sequence(r)
	case plan.Apply == nil:
		return plan.Reply
	}
	replies := make([]resp.Reply, plan.Steps())
	for i := range replies {
		replies[i] = plan.Apply(r.entry, plan.StepArgs(nil, i), r.now)
	}
	return plan.Join(replies)
}

func (r oneEntry) Call(name string, args ...[]byte) resp.Reply {
	c, _ := Find([]byte(name))
	return c.applyToOne(r.entry, append([][]byte{[]byte(name)}, args...), r.now)
}

func (oneEntry) Database() int { return 0 }

func (oneEntry) CheckKey(int, []byte) resp.Reply { return resp.Reply{} }
