package redis

import (
	"context"

	"github.com/protocol7/snakes/node/redis/internal/atomicrun"
	"github.com/protocol7/snakes/node/redis/resp"
)

// database executes the commands of a session that access keys. It is an ordinaryDatabase or an atomicDatabase.
//
// Everything that does not depend on the kind happens around this interface. The session authorizes a command
// before it and accounts for the reply after it. Both implementations admit their work through the session's
// pipeline, and reach keys only under the policy of its view.
type database interface {
	// Start starts a command. It has its reply after the next call of Run.
	Start(c *call)
	// Publish starts a command that sends messages, which must follow the commands before it.
	Publish(c *call)
	// Run runs the commands that have been started.
	Run()
	// Watch executes WATCH.
	Watch(names [][]byte) resp.Reply
	// Exec executes the commands of a MULTI block, and returns the reply to EXEC. If that is zero, the
	// next call of Run sets the reply of session.handling instead.
	Exec(commands []queuedCommand) resp.Reply
}

// chooseDatabase sets s.database to the kind of the selected database. It precedes every command that accesses
// keys, because an operator can create or drop a database at any time.
func (s *session) chooseDatabase(isWrite bool) error {
	if s.atomic.executor.IsPendingIn(s.client.Database) { // a transaction fails if its database has been dropped
		return nil
	}
	isAtomic, err := s.enter(s.client.Database, isWrite)
	var next database = &s.ordinary
	if isAtomic {
		next = &s.atomic
	}
	switch {
	case err != nil || next == s.database:
		return err
	case s.ordinary.isInExec || s.ordinary.isInScript:
		return atomicrun.ErrOtherDatabase
	}
	s.outbox.send() // the commands and messages of a connection take effect in order
	s.database = next
	return nil
}

// IsAtomic implements command.Session.
func (s *session) IsAtomic() (bool, error) { return s.enter(s.client.Database, false) }

// enter reports whether a database is atomic, or returns why a command cannot use it now. isWrite is set for every
// command except a read that works in both kinds of database.
func (s *session) enter(number int, isWrite bool) (isAtomic bool, _ error) {
	if number == 0 {
		return s.zero.enter(isWrite)
	}
	s.zero.forget()
	return s.server.config.Databases.Catalogue.Resolve(context.Background(), number, s.readLevel(), isWrite)
}
