package txrun

import (
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// commandTx implements command.Tx for one command of a run.
type commandTx struct {
	runner  *runner
	effects command.Traits
	// names are encoded as keys on first use, because an error in the other arguments takes precedence.
	names [][]byte
	keys  []string
	err   error // of that encoding
}

// begin returns the transaction for a command on several keys. It is valid until the next call.
func (r *runner) begin(cmd *command.Command, args [][]byte) command.Tx {
	names, _ := cmd.Keys(args) // the handler reports an invalid count
	r.current = commandTx{runner: r, effects: cmd.Effects(args), names: names}
	return &r.current
}

// CheckKeys implements command.Tx.
func (t *commandTx) CheckKeys() resp.Reply {
	if t.keys == nil && t.err == nil {
		t.keys, t.err = t.runner.names.KeysOf(t.names)
	}
	if t.err != nil {
		return t.runner.checkLimits(errreply.ForRead(t.err))
	}
	return resp.Reply{}
}

// CheckDatabase implements command.Tx.
func (t *commandTx) CheckDatabase(number int) resp.Reply {
	if number != t.runner.names.Number {
		return ErrOtherDatabase.Reply()
	}
	return resp.Reply{}
}

// Apply implements command.Tx.
func (t *commandTx) Apply(key int, apply command.ApplyFunc, args [][]byte) resp.Reply {
	return t.ApplyAs(t.effects, key, apply, args)
}

// ApplyAs implements command.Tx.
func (t *commandTx) ApplyAs(effects command.Traits, key int, apply command.ApplyFunc, args [][]byte) resp.Reply {
	if problem := t.CheckKeys(); problem.Kind == resp.Error {
		return problem
	}
	return t.runner.apply(effects, t.keys[key], apply, args)
}

// Rename implements command.Tx.
func (t *commandTx) Rename(from, to int) { t.runner.tx.Rename(t.keys[from], t.keys[to]) }
