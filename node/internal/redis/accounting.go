package redis

import (
	"bytes"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/requestlog"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/slowlog"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/replication"
)

// maxSlowPerBatch limits the slow log entries of one pipeline. Its commands run concurrently, so they
// are all slow if one is, and would otherwise displace all other entries.
const maxSlowPerBatch = 8

// tally holds the counts of a connection that have not been added to the shared counters yet. Adding
// them once per pipeline keeps contended writes off the path of each command.
type tally struct {
	all, database metrics.Traffic
	number        int // of the database
	hits, misses  uint64
	slowEntries   int
}

// account counts the reply to a call, and logs it if it is slow or the node has failed.
func (s *session) account(c *call, reply resp.Reply) {
	if c.isQueued {
		return // EXEC accounts for it
	}
	isError := reply.Kind == resp.Error
	one := metrics.Traffic{Requests: 1}
	outcome := metrics.Succeeded
	if isError {
		one.Errors = 1
		outcome = metrics.Failed
		if c.Command == nil {
			outcome = metrics.Rejected
		}
		s.server.Metrics.CountError(reply.Text)
	}
	s.server.Metrics.Count(c.name, outcome, c.Trace.Ran)
	if isError || reply.Lacks != 0 {
		s.server.rejections.record(c.name, reply, &s.client, time.Now())
	}
	s.tally.all = s.tally.all.Plus(one)
	if c.Command != nil && c.Command.AccessesKeys() || isError && s.CheckAuthenticated() == nil {
		if c.database != s.tally.number {
			s.flushDatabaseTally()
			s.tally.number = c.database
		}
		s.tally.database = s.tally.database.Plus(one)
	}
	if c.Command != nil {
		if s.tracker != nil && s.tracker.options.NoLoop {
			s.tracker.noteReply(c, reply)
		}
		if readsKeys(c.Command) {
			s.tally.hits += uint64(c.Trace.Found)
			s.tally.misses += uint64(c.Trace.Missing)
		}
		if s.server.slowLog.IsSlow(c.Trace.Ran) && (c.Trace.Ran > 0 || isTimed(c.Command)) {
			s.addToSlowLog(c)
		}
	}
	if reply.IsFailure || c.Trace.Took > requestlog.SlowRequest || s.isDebug {
		s.logCommand(c, reply)
	}
}

// readsKeys reports whether the keys of a command count as keyspace hits or misses.
func readsKeys(cmd *command.Command) bool {
	return cmd.Flags&command.ReadOnly != 0 || cmd.Has(command.ReturnsValue)
}

// isTimed reports whether the duration of a command can make it slow. WAIT takes as long as the client
// chooses, and the commands of a transaction are timed separately.
func isTimed(cmd *command.Command) bool { return !cmd.Has(command.Waits | command.RunsQueue) }

// flushTally adds the tally to the shared counters. It must be called before the connection changes its
// token.
func (s *session) flushTally() {
	if s.tally.all.Requests == 0 {
		return
	}
	s.flushDatabaseTally()
	s.server.Metrics.Applications.CountToken(s.client.Grant, metrics.ProtocolRedis, s.tally.all)
	s.server.Metrics.CountLookups(s.tally.hits, s.tally.misses)
	s.tally = tally{}
}

func (s *session) flushDatabaseTally() {
	if s.tally.database.Requests > 0 {
		s.server.Metrics.Applications.CountDatabase(s.tally.number, s.tally.database)
		s.tally.database = metrics.Traffic{}
	}
}

// addToSlowLog adds a call to the slow log. It skips a call that ran in another scope, before an AUTH in
// the same transaction, because the entry would reveal its arguments to the present scope.
func (s *session) addToSlowLog(c *call) {
	s.tally.slowEntries++
	if s.tally.slowEntries > maxSlowPerBatch || c.view != s.view {
		return
	}
	s.server.slowLog.Add(slowlog.Entry{
		Finished: time.Now(), Took: c.Trace.Ran, Args: withoutSecrets(c.Command, c.Args),
		Addr: s.client.Addr, ClientName: s.client.Name, Grant: s.client.Grant,
	})
}

// logCommand logs a command as package web logs a request: as a warning if the node has failed or was
// slow, and otherwise at debug level. Only the debug level shows the key, and no level shows a value.
func (s *session) logCommand(c *call, reply resp.Reply) {
	level := hclog.Debug
	switch {
	case reply.IsFailure && s.server.failedLines.Allow(time.Now()),
		c.Trace.Took > requestlog.SlowRequest && isTimed(c.Command) && s.server.slowLines.Allow(time.Now()):
		level = hclog.Warn
	case !s.isDebug:
		return
	}
	fields := []any{"command", c.name, "duration", c.Trace.Took, "db", c.database, "client", s.client.Addr}
	if c.Trace.Ran < c.Trace.Took/2 && isTimed(c.Command) { // it has mostly waited
		fields = append(fields, "execution", c.Trace.Ran)
	}
	fields = requestlog.AppendTokenName(fields, s.client.Grant)
	if s.client.Name != "" {
		fields = append(fields, "client_name", s.client.Name)
	}
	if s.isDebug && c.Command != nil {
		if keys, _ := c.Command.Keys(c.Args); len(keys) > 0 {
			fields = append(fields, "key", hclog.Quote(keys[0][:min(len(keys[0]), replication.MaxKeyBytes)]))
		}
	}
	if reply.IsFailure {
		fields = append(fields, "error", string(reply.Text))
	} else if reply.Kind == resp.Error {
		code, _, _ := bytes.Cut(reply.Text, []byte(" ")) // the rest may quote a value
		fields = append(fields, "error", string(code))
	}
	s.server.config.Log.Log(level, "command", fields...)
}
