package txrun

import (
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
)

// This file forwards blocking commands. Their requests are those of other commands, and a result is one of these:
//
//	blocked: true, command.Wait.Resolved
//	served:  false, popped key, its expiry time, result as for other commands

// CanForward implements engine.Portable.
func (t *blockingTransaction) CanForward() bool {
	return t.transaction.CanForward() && t.blocking.CheckClient() == nil
}

// AppendRequest implements engine.Portable.
func (t *blockingTransaction) AppendRequest(b []byte) []byte {
	sent := *t.transaction
	if resolved := t.blocking.Wait.Resolved; resolved != nil && t.kind == kindRetry {
		sent.calls = []*pipeline.Call{{Command: t.blocking.Command, Args: resolved}}
	}
	return sent.AppendRequest(b)
}

// SetResult implements engine.Portable.
func (t *blockingTransaction) SetResult(result []byte) error {
	r := fields.NewReader(result)
	if isBlocked := r.Flag(); isBlocked {
		t.refund() // of a local run whose round has failed
		copy(t.blocking.Wait.Resolved, readArgs(r))
		return engine.ErrWouldBlock
	}
	t.popped = engine.Popped{Key: string(r.Bytes()), Ends: int64(r.Number())}
	return t.transaction.SetResult(r.Rest())
}

// decodeBlocking is Decoder.Decode for a blocking command.
func (e *Executor) decodeBlocking(names *keyspace.Database, c *pipeline.Call, k kind) (engine.Remote, error) {
	b := &Blocking{Call: c, Names: names, Wait: c.Command.WaitOf(c.Args), CheckClient: func() error { return nil }}
	if b.Wait == nil || k == kindRetry && b.Wait.Retry == nil {
		return engine.Remote{}, errBadForward
	}
	t := e.newBlockingTransaction(b, k)
	return t.asRemote(t.runRemote), nil
}

// runRemote implements engine.Remote.Run.
func (t *blockingTransaction) runRemote(tx *engine.Tx) ([]byte, error) {
	switch err := t.run(tx); {
	case err == engine.ErrWouldBlock:
		return appendArgs(fields.AppendFlags(nil, true), t.blocking.Wait.Resolved), nil
	case err != nil:
		return nil, err
	case isWrongType(*t.reply): // see Blocking.mustWait
		return nil, errNeedsEnv
	}
	t.isVital = !t.ReadOnly && t.held == 0 && t.Group == "" // a hold or a group would deliver the elements again
	b := fields.Append(fields.AppendFlags(nil, false), t.popped.Key)
	return t.appendResult(fields.AppendNumbers(b, uint64(t.popped.Ends)))
}
