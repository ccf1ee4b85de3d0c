package redis

import "time"

// shortLastCall ends before the second check of AwaitReplies, which therefore notices the last command.
const shortLastCall = replyGrace - 10*time.Millisecond

// EndConnections closes each open connection once it has answered the commands in progress. Clients
// send further commands on a new connection, which may reach another node. Connections that have
// subscribed only to Sentinel events stay open.
func (s *Server) EndConnections() { s.EndConnectionsWithin(shortLastCall) }

// EndConnectionsWithin is like EndConnections, but an idle connection waits for lastCall. If a command
// arrives meanwhile, the connection ends with its reply, which no further command can cross.
func (s *Server) EndConnectionsWithin(lastCall time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for session := range s.sessions {
		if !session.subscriptions.isOnlySentinel() {
			session.retire(lastCall)
		}
	}
}

// retire is drain for a planned move of the client to another node. Any goroutine may call it.
func (s *session) retire(lastCall time.Duration) {
	s.conn.Retire(lastCall)
	s.cancel()
	if len(s.trackers.list()) > 0 {
		s.conn.WakeFeed() // some clients keep their cache after a disconnect, so it is flushed first
	}
}

// InTransaction implements transport.Handler.
func (s *session) InTransaction() bool {
	t := &s.transaction
	return t.isOpen() || len(t.watches.keys) > 0
}
