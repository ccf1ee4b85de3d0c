package redis

import (
	"context"

	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication/dbnumber"
)

const errScopeOutsideDatabases = errreply.Error("NOPERM the keys of this token are in no Redis database; " +
	"add db=0 to the token")

// useDatabase creates the selected database if necessary, or returns why it cannot be used. It precedes every command
// that accesses keys, because an operator can drop a database at any time.
func (s *session) useDatabase() error {
	number := s.client.Database
	if s.database.executor.IsPendingIn(number) { // a transaction fails if its database has been dropped
		return nil
	}
	if err := s.checkScope(); err != nil {
		return err
	}
	mayWrite := s.client.Grant.Role >= token.Write
	return s.server.config.Databases.Catalogue.Use(context.Background(), number, s.readLevel(), mayWrite)
}

// checkScope rejects a token that can reach only plain keys.
func (s *session) checkScope() error {
	if scope := s.client.Grant.Prefix; scope != "" && dbnumber.Of(scope) == token.NoDatabase {
		return errScopeOutsideDatabases
	}
	return nil
}
