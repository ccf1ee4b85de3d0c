package redis

import (
	"context"
	"sync/atomic"

	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/token"
)

// The kinds of database 0 that a connection can have used.
const (
	zeroUnused int32 = iota
	zeroShared       // without a prefix
	zeroAtomic       // with the prefix "0/"
)

const (
	errZeroSwitched = errreply.Busy("TRYAGAIN database 0 has been made atomic or dropped, so it has other keys " +
		"now. Nothing was written. Reconnect.")
	errScopeOutsideZero = errreply.Error("NOPERM database 0 is atomic, and the keys of this token are in no Redis " +
		"database; add db=0 to the token")
)

// zeroDatabase is a session's use of database 0, whose names refer to other keys once it is created or dropped.
// A connection never continues across that switch, because its client may rely on what it has read or written.
type zeroDatabase struct {
	session *session
	kind    atomic.Int32 // any goroutine may read it

	// The remaining fields last until the pending commands have finished. isEntered is set if kind has been
	// checked. endWrites is set once they may write to the shared database.
	isEntered       bool
	endWrites       func(isUnknown bool)
	uncertainBefore uint64
}

// open is called for a new connection, which starts in database 0.
func (z *zeroDatabase) open(s *session) {
	z.session = s
	if s.server.config.Databases.Catalogue.IsZeroShared() {
		z.kind.Store(zeroShared)
	}
}

func (z *zeroDatabase) isAtomic() bool { return z.kind.Load() == zeroAtomic }

// enter is session.enter for database 0. It must be followed by leave.
func (z *zeroDatabase) enter(isWrite bool) (isAtomic bool, err error) {
	s := z.session
	catalogue := s.server.config.Databases.Catalogue
	if catalogue == nil || z.isEntered && (!isWrite || z.endWrites != nil || z.isAtomic()) {
		return z.isAtomic(), nil
	}
	isAtomic, err = catalogue.Resolve(context.Background(), 0, s.readLevel(), isWrite)
	kind := zeroShared
	if isAtomic {
		kind = zeroAtomic
	}
	switch used, scope := z.kind.Load(), s.client.Grant.Prefix; {
	case err != nil:
		return false, err
	case used != zeroUnused && used != kind:
		s.conn.CloseAfterReplies()
		return false, errZeroSwitched
	case isAtomic && scope != "" && token.DatabaseOf(scope) == token.NoDatabase:
		return false, errScopeOutsideZero
	case isWrite && !isAtomic:
		end, err := catalogue.BeginSharedWrite(context.Background())
		if err != nil {
			return false, err
		}
		z.endWrites = end
		z.uncertainBefore = s.pipeline.UncertainCount()
	}
	z.kind.Store(kind)
	z.isEntered = true
	return isAtomic, nil
}

// leave is called when no command is pending.
func (z *zeroDatabase) leave() {
	if z.endWrites != nil {
		z.endWrites(z.session.pipeline.UncertainCount() != z.uncertainBefore)
	}
	z.endWrites = nil
	z.isEntered = false
}

// forget is called when the connection uses another database. It may later select database 0 of either kind.
func (z *zeroDatabase) forget() {
	if !z.isEntered && z.kind.Load() != zeroUnused {
		z.kind.Store(zeroUnused)
	}
}

// SwitchZero closes the connections that have selected database 0 and know it as the other kind. It does not block.
func (s *Server) SwitchZero(isAtomic bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for session := range s.sessions {
		kind := session.zero.kind.Load()
		isOutdated := kind != zeroUnused && (kind == zeroAtomic) != isAtomic
		if isOutdated && session.published.Load().Database == 0 && !session.subscriptions.isOnlySentinel() {
			session.drain()
		}
	}
}
