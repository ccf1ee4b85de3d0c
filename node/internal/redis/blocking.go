package redis

import (
	"context"
	"errors"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/internal/txrun"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

const errRevoked = errreply.Error("NOPERM the command was stopped, because the permissions of its token have changed")

// blockedCall is a blocking command. It ends its batch, so that the client receives the earlier replies, and
// runs at the start of the next one.
type blockedCall struct {
	txrun.Blocking
	session *session
	call    *call
}

// blockIfNeeded sets a blocking command aside, and reports whether c is one.
func (d *database) blockIfNeeded(c *call) bool {
	wait := c.Command.WaitOf(c.Args)
	if wait == nil {
		return false
	}
	s := d.session
	b := &blockedCall{session: s, call: c}
	b.Blocking = txrun.Blocking{Call: &c.Call, Names: s.names(), Wait: wait, CheckClient: b.checkClient}
	var err error
	if b.Keys, err = b.Names.KeysOf(wait.Keys); err != nil {
		c.Reply = errreply.ForRead(err)
		return true
	}
	s.blocked = b
	return true
}

// serve runs the command that the previous batch has set aside.
func (b *blockedCall) serve() {
	s := b.session
	s.blocked = nil
	began := time.Now()
	err := b.await()
	s.pipeline.EndWait(time.Since(began))
	switch {
	case err == nil:
	case errors.Is(err, context.Canceled), err == errClientLeft:
		s.conn.CloseAfterReplies()
		return
	case s.request != nil: // an HTTP library would repeat the whole request after a disconnect
		b.Reply = errreply.For(err, s.request.hasWritten())
	case store.IsContended(err),
		errkind.Of(err).Class == errkind.Unavailable && !errors.Is(err, errkind.ErrDatabaseBusy):
		// All queue libraries reconnect after a closed connection, whereas an error reply stops some workers.
		s.server.config.Log.Warn("disconnected a blocked client", "db", b.Names.Number, "error", err)
		s.conn.CloseAfterReplies()
		return
	default:
		b.Reply = errreply.ForRead(err)
	}
	s.deliver(b.call, b.Reply)
	s.flushTally()
}

// await sets the reply of the command, or returns why it has none.
func (b *blockedCall) await() (err error) {
	s := b.session
	executor := &s.database.executor
	var overload error
	if s.request != nil {
		overload = s.request.Host.AdmitWait(b.memory())
	} else {
		memory := s.newLasting()
		defer memory.release()
		overload = memory.cover(b.memory())
	}
	if len(b.Keys) > manyKeys && overload != nil {
		memory := s.requests.NewReservation()
		if err := memory.Grow(int64(len(b.Keys)) * watchBytes); err != nil {
			return err
		}
		defer memory.ShrinkTo(0)
	}
	ctx, cancel := s.untilClientLeaves(s.draining)
	defer cancel()
	defer s.client.Grant.OnRevoke(cancel)()
	if overload != nil { // an available element needs no wait
		if err := executor.Try(ctx, &b.Blocking); err != engine.ErrWouldBlock {
			return err
		}
		return overload
	}
	if b.Wait.Retry != nil {
		// The position to wait from must come from a run that has been confirmed.
		if err := executor.Try(ctx, &b.Blocking); err != engine.ErrWouldBlock {
			return err
		}
	}
	waiting := ctx
	if b.Wait.Timeout > 0 {
		var stop context.CancelFunc
		waiting, stop = context.WithTimeout(ctx, b.Wait.Timeout)
		defer stop()
	}
	unblock := s.presence.noteBlocked()
	s.stream.Block(func() { err = executor.Await(waiting, &b.Blocking) }, cancel)
	unblock()
	switch {
	case err != context.Canceled:
		return err
	case b.isRevoked():
		return errRevoked
	case ctx.Err() != nil:
		return ctx.Err()
	}
	// A timeout must not hide an element that this node has not heard of yet.
	if err := executor.Try(ctx, &b.Blocking); err != engine.ErrWouldBlock {
		return err
	}
	b.Reply = resp.Reply{Kind: resp.NullArray}
	return nil
}

// memory returns the approximate memory usage of the command while it waits.
func (b *blockedCall) memory() int64 {
	size := len(b.Keys) * watchBytes
	for _, arg := range b.Args {
		size += len(arg) + argOverhead
	}
	return int64(size)
}

// checkClient implements txrun.Blocking.CheckClient.
func (b *blockedCall) checkClient() error {
	switch {
	case b.isRevoked():
		return errRevoked
	case b.session.presence.isKilled.Load() || b.session.raw.HasHungUp():
		return errClientLeft
	}
	return nil
}

// isRevoked reports whether the connection's token no longer allows the command.
func (b *blockedCall) isRevoked() bool {
	s := b.session
	grant := s.server.grantOf(s.token)
	return grant.Role < b.Command.Role || grant.Prefix != s.client.Grant.Prefix
}
