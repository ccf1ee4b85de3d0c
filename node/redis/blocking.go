package redis

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/protocol7/snakes/node/internal/atomicdb"
	"github.com/protocol7/snakes/node/internal/collection"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/atomicrun"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/internal/executor"
	"github.com/protocol7/snakes/node/redis/resp"
)

const errRevoked = errreply.Error("NOPERM the command was stopped, because the permissions of its token have changed")

// blockedCall is a blocking command. It ends its batch, so that the client receives the earlier replies, and
// runs at the start of the next one.
type blockedCall struct {
	*call
	plan command.Plan
	keys []string
	// hasBlocked is set once a confirmed run of the command has found nothing.
	hasBlocked bool
}

// blockIfNeeded sets a blocking command aside, and reports whether c is one.
func (s *session) blockIfNeeded(c *call) bool {
	if c.cmd.AtomicOnly == 0 || c.cmd.Plan == nil {
		return false
	}
	b := &blockedCall{call: c, plan: c.cmd.Plan(nil, c.args)}
	if b.plan.Wait == nil {
		return false
	}
	for _, name := range b.plan.Wait.Keys {
		key, err := s.database().Key(name)
		if err != nil {
			c.reply = errreply.ForRead(err)
			return true
		}
		b.keys = append(b.keys, key)
	}
	s.blocked = b
	return true
}

// serveBlocked runs the command that the previous batch has set aside.
func (s *session) serveBlocked() {
	b := s.blocked
	s.blocked = nil
	s.executor.Trace = &b.trace
	err := s.awaitBlocked(b)
	switch {
	case err == nil:
	case errors.Is(err, context.Canceled), err == errClientLeft, atomicdb.IsContended(err),
		errkind.Of(err).Class == errkind.Unavailable && !errors.Is(err, errkind.ErrDatabaseBusy):
		// All queue libraries reconnect after a closed connection, whereas an error reply stops some workers.
		s.conn.CloseAfterReplies()
		return
	default:
		b.reply = errreply.ForRead(err)
	}
	s.deliver(b.call, b.reply)
	s.flushTally()
}

// awaitBlocked sets the reply of a blocking command, or returns why it has none.
func (s *session) awaitBlocked(b *blockedCall) error {
	if len(b.keys) > manyKeys {
		memory := s.requests.NewReservation()
		if err := memory.Grow(int64(len(b.keys)) * watchBytes); err != nil {
			return err
		}
		defer memory.ShrinkTo(0)
	}
	wait := *b.plan.Wait
	if wait.Retry != nil {
		// The position to wait from must come from a run that has been confirmed.
		if err := s.tryBlocked(b); err != atomicdb.ErrWouldBlock {
			return err
		}
		b.hasBlocked = true
		b.args = wait.Retry()
		b.plan = b.cmd.Plan(nil, b.args)
	}
	ctx, cancel := s.untilClientLeaves(s.draining)
	defer cancel()
	defer s.client.Grant.OnRevoke(cancel)()
	waiting := ctx
	if wait.Timeout > 0 {
		var stop context.CancelFunc
		waiting, stop = context.WithTimeout(ctx, wait.Timeout)
		defer stop()
	}
	u := s.newBlockedUnit(b)
	s.conn.Block(func() { s.executor.AwaitUnit(waiting, b.database, u, b.keys) }, cancel)
	b.hasBlocked = b.hasBlocked || u.HasBlocked()
	switch {
	case u.Err() != context.Canceled:
		return u.Err()
	case s.isRevoked(b):
		return errRevoked
	case ctx.Err() != nil:
		return ctx.Err()
	}
	// A timeout must not hide an element that this node has not heard of yet.
	if err := s.tryBlocked(b); err != atomicdb.ErrWouldBlock {
		return err
	}
	b.reply = resp.Reply{Kind: resp.NullArray}
	return nil
}

// tryBlocked runs a blocking command once. It returns atomicdb.ErrWouldBlock if there is nothing to reply.
func (s *session) tryBlocked(b *blockedCall) error {
	u := s.newBlockedUnit(b)
	s.executor.TryUnit(b.database, u)
	return u.Err()
}

func (s *session) newBlockedUnit(b *blockedCall) *executor.Unit {
	u := &executor.Unit{Reply: &b.reply, ReadOnly: b.cmd.Flags&command.ReadOnly != 0}
	s.bindUnit(u, &atomicCall{call: b.call}, func(r *atomicrun.Runner) (resp.Reply, error) {
		reply := r.ExecutePlan(b.cmd, b.args, b.plan)
		b.hasBlocked = b.hasBlocked || u.HasBlocked()
		switch {
		case b.mustWait(r, reply):
			return reply, atomicdb.ErrWouldBlock
		case s.isRevoked(b):
			return reply, errRevoked
		case s.presence.isKilled.Load() || s.conn.HasHungUp():
			return reply, errClientLeft
		}
		return reply, nil
	})
	return u
}

// mustWait reports whether a command that has the given reply stays blocked. As in Redis, a key that is
// created with another type does not unblock it.
func (b *blockedCall) mustWait(r *atomicrun.Runner, reply resp.Reply) bool {
	if b.hasBlocked && reply.Kind == resp.Error && bytes.HasPrefix(reply.Text, []byte("WRONGTYPE ")) {
		hasType := func(key string) bool { return collection.TypeOf(r.Tx.Get(key).ContentType) == b.cmd.Type }
		return !slices.ContainsFunc(b.keys, hasType)
	}
	return reply.Kind == resp.Null || reply.Kind == resp.NullArray
}

// isRevoked reports whether the connection's token no longer allows the command.
func (s *session) isRevoked(b *blockedCall) bool {
	grant := s.server.grantOf(s.token)
	return grant.Role < b.cmd.Role || grant.Prefix != s.client.Grant.Prefix
}
