package redis

import (
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/service/tokenstore"
	"github.com/protocol7/snakes/node/token"
)

// needsMajority reports whether cmd must not run with a stored token that may have been revoked. For subscriptions,
// PUBSUB and CONFIG, that depends on the arguments, so their handlers call confirmToken.
func (s *session) needsMajority(cmd *command.Command) bool {
	switch {
	case cmd.Has(command.RunsQueue):
		needsMajority := func(q queuedCommand) bool { return s.needsMajority(q.Command) }
		return s.transaction.isOpen() && slices.ContainsFunc(s.transaction.queue.commands, needsMajority)
	case cmd.Flags&command.ReadOnly != 0, cmd.Has(command.Watches):
		return !s.client.LocalReads || !cmd.Has(command.VisitsAllKeys)
	}
	return cmd.Role >= token.Write || cmd.AccessesKeys()
}

// tokenCheck is the result of confirmToken in the current batch. All commands of a batch have arrived before it
// starts, so one check covers them. The zero value means that the token has not been checked.
type tokenCheck struct {
	isDone bool
	err    error
}

// expire makes the next command check the token again. It is called whenever the client may have prolonged the batch.
// A failed check stays valid, so that the rest of the batch does not wait again.
func (c *tokenCheck) expire() { c.isDone = c.err != nil }

// confirmToken returns an error unless the connection's token may be used for a command that needs a majority.
func (s *session) confirmToken() error {
	if s.tokenCheck.isDone || !s.client.Grant.IsStored() {
		return s.tokenCheck.err
	}
	grant, err := s.confirm(s.token, s.client.Grant, tokenstore.NeedsMajority)
	if err == nil && grant.Role == token.None {
		err = errNoAuth
	}
	s.tokenCheck = tokenCheck{isDone: true, err: err}
	return err
}

// confirmPassword returns the grant of the token in AUTH or HELLO. If the node cannot determine it, the connection
// closes, because further commands would get NOAUTH, which clients do not retry.
func (s *session) confirmPassword(text string) (token.Grant, error) {
	need := tokenstore.ReadsLocally
	if s.transaction.isOpen() { // EXEC has confirmed only the previous token
		need = tokenstore.NeedsMajority
	}
	grant, err := s.confirm(text, s.server.grantOf(text), need)
	if err == nil {
		return grant, nil
	}
	s.conn.CloseAfterReplies()
	if token.LooksStored(text) && !s.transaction.isOpen() {
		s.client.Muted = true // some libraries try the next Sentinel only if there is no reply
		time.Sleep(hangUpDelay)
	}
	return grant, err
}

// confirm calls Config.ConfirmToken.
func (s *session) confirm(text string, grant token.Grant, need tokenstore.Need) (token.Grant, error) {
	if s.server.config.ConfirmToken == nil {
		return grant, nil
	}
	began := time.Now()
	defer func() { s.pipeline.EndWait(time.Since(began)) }()
	return s.server.config.ConfirmToken(context.Background(), text, grant, need)
}

// rejectUnconfirmed replies to a command for which confirmToken has failed.
func (s *session) rejectUnconfirmed(cmd *command.Command, args [][]byte, err error) {
	if err == tokenstore.ErrUnconfirmed && cmd.WaitOf(args) != nil { // as in blockedCall.serve
		s.conn.CloseAfterReplies()
		return
	}
	s.rejectUnseen(cmd.Name, errreply.ForRead(err))
	if cmd.Has(command.RunsQueue) {
		s.transaction.reset()
	}
}
