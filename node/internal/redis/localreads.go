package redis

import (
	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
)

// mayReadLocally reports whether a command outside MULTI may be served without a majority, depending on its keys.
//
// WATCH records the current state of its keys. If a stale read followed it, EXEC would not notice
// that the client has missed a write.
func (s *session) mayReadLocally(cmd *command.Command) bool {
	return s.client.LocalReads && cmd.Flags&command.ReadOnly != 0 && cmd.Type != collection.Stream &&
		(cmd.Apply != nil || cmd.Transact != nil) && s.transaction.watches.keys == nil
}

// startLocalRead starts a command for which mayReadLocally is true. It returns false if the command must run as a
// transaction. A read that follows a write in its pipeline does so, to see that write and to share its commit.
func (d *database) startLocalRead(c *call) (hasReply bool) {
	if !d.executor.HasPendingWrites() && d.readLocally(c) {
		return true
	}
	if err := d.session.confirmToken(); err != nil { // session.handle has omitted this
		c.Reply = errreply.ForRead(err)
		return true
	}
	return false
}

// readLocally reports whether it has executed a read on this node's copy of its key.
func (d *database) readLocally(c *call) bool {
	defer d.recoverLocalRead()
	s := d.session
	names, _ := c.Command.Keys(c.Args) // the transaction reports invalid arguments
	if len(names) != 1 {
		return false
	}
	key, err := s.names().Key(names[0])
	if err != nil { // the transaction reports it
		return false
	}
	return d.executor.ReadLocal(&c.Call, key)
}

// replyFromCache is the fast path for local reads. It reports whether it has replied.
func (d *database) replyFromCache(cmd *command.Command, args [][]byte) bool {
	s := d.session
	if !s.mayReadLocally(cmd) || len(s.calls) > 0 || cmd.Apply == nil || len(args) <= cmd.KeyArgs.First {
		return false
	}
	key, err := s.names().Key(args[cmd.KeyArgs.First])
	if err != nil {
		return false
	}
	c := &d.cachedCall
	*c = s.newCall(cmd, args)
	defer func() { *c = call{} }()
	if !d.readCached(c, key) {
		return false
	}
	s.showToMonitors(cmd, args)
	s.deliver(c, c.Reply)
	return true
}

func (d *database) readCached(c *call, key string) bool {
	defer d.recoverLocalRead()
	return d.executor.ReadCached(&c.Call, key, d.session.conn.Buffered())
}

// recoverLocalRead must be deferred. After a panic, its caller returns false and the read runs as a transaction, in
// which a panic fails only that command.
func (d *database) recoverLocalRead() {
	if value := recover(); value != nil {
		d.session.server.logPanic(value)
	}
}
