package redis

import (
	"context"
	"iter"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/replication"
)

// hangUpInterval is how often a long command checks whether its client has left. Shorter commands never
// check, so a client that closes only its sending side still gets their replies.
const hangUpInterval = time.Second

const errClientLeft = errreply.Error("ERR the command was stopped, because the client has closed the connection")

// untilClientLeaves returns a context that is cancelled soon after the client has closed the connection.
func (s *session) untilClientLeaves(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	var check func()
	check = func() {
		switch {
		case ctx.Err() != nil:
		case s.raw.HasHungUp():
			cancel()
		default:
			time.AfterFunc(hangUpInterval, check)
		}
	}
	first := time.AfterFunc(hangUpInterval, check)
	return ctx, func() {
		first.Stop()
		cancel()
	}
}

// listing implements command.Database. It ties a listing to the connection of its client.
type listing struct {
	*keyspace.Database
	session *session
}

// Scan implements command.Database.
func (l listing) Scan(cursor uint64, pattern []byte, count int) (next uint64, names [][]byte, _ error) {
	listed := count
	if pattern != nil {
		listed = replication.MaxSpan
	}
	if err := l.reservePage(listed); err != nil {
		return 0, nil, err
	}
	return l.Database.Scan(cursor, pattern, count)
}

// reservePage reserves the memory for a page before it is listed. Otherwise each client that waits for memory would
// already hold a page.
func (l listing) reservePage(keys int) error {
	return l.session.ReserveReply(int64(min(keys, replication.MaxSpan)) * keyspace.NameBytes)
}

// Keys implements command.Database. It stops if the client leaves.
func (l listing) Keys(pattern []byte) iter.Seq2[[][]byte, error] {
	return func(yield func([][]byte, error) bool) {
		if err := l.reservePage(replication.MaxSpan); err != nil {
			yield(nil, err)
			return
		}
		ctx, cancel := l.session.untilClientLeaves(context.Background())
		defer cancel()
		for names, err := range l.Database.Keys(pattern) {
			if err == nil && ctx.Err() != nil {
				err = errClientLeft
			}
			if !yield(names, err) || err != nil {
				return
			}
		}
	}
}

// RandomKey implements command.Database. It returns no dead keys, even with local reads.
func (l listing) RandomKey() ([]byte, error) {
	atQuorum := *l.Database
	atQuorum.Level = replication.LevelQuorum
	return atQuorum.RandomListedKey()
}

// storedNames implements keyspace.LongNames for a listing outside a transaction.
type storedNames struct{ session *session }

// Note implements keyspace.LongNames. A listing writes nothing.
func (storedNames) Note(_, _ string) {}

// Name implements keyspace.LongNames.
func (n storedNames) Name(key string) (string, error) {
	return n.session.server.config.Databases.Name(context.Background(), key, n.session.readLevel())
}

// TypesOf implements command.Session.
func (s *session) TypesOf(names [][]byte) []resp.Reply {
	cmd, _ := command.Find([]byte("type"))
	calls := make([]pipeline.Call, len(names))
	for i, name := range names {
		calls[i] = pipeline.Call{Command: cmd, Args: [][]byte{[]byte(cmd.Name), name}}
		s.database.executor.Add(s.names(), &calls[i])
	}
	s.database.Run()
	types := make([]resp.Reply, len(names))
	for i := range calls {
		types[i] = calls[i].Reply
	}
	return types
}
