package redis

import (
	"context"
	"iter"
	"time"

	"github.com/protocol7/snakes/node/internal/backpressure"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/internal/keyspace"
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
		case s.conn.HasHungUp():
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

// listing implements command.Database. It charges each page of keys to the session's application.
type listing struct {
	*keyspace.Database
	session *session
}

// chargePage charges the time since started. It is capped, because it includes waiting for other nodes.
func (l listing) chargePage(started time.Time) {
	l.session.executor.Charge(min(time.Since(started), replication.MaxSpan*backpressure.KeyReadWork))
}

// Scan implements command.Database.
func (l listing) Scan(cursor uint64, pattern []byte, count int) (next uint64, names [][]byte, err error) {
	if err := l.session.executor.Pace(); err != nil {
		return 0, nil, err
	}
	started := time.Now()
	next, names, err = l.Database.Scan(cursor, pattern, count)
	l.chargePage(started)
	return next, names, err
}

// Keys implements command.Database. It stops if the client leaves.
func (l listing) Keys(pattern []byte) iter.Seq2[[][]byte, error] {
	return func(yield func([][]byte, error) bool) {
		ctx, cancel := l.session.untilClientLeaves(context.Background())
		defer cancel()
		started := time.Now()
		for names, err := range l.Database.Keys(pattern) {
			l.chargePage(started)
			if err == nil {
				err = l.session.executor.Pace()
			}
			if err == nil && ctx.Err() != nil {
				err = errClientLeft
			}
			if !yield(names, err) || err != nil {
				return
			}
			started = time.Now()
		}
	}
}
