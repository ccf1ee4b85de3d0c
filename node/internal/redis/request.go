package redis

import (
	"fmt"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/redisjson"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/replication"
)

const (
	// maxBatchMemory is the memory for commands at which a batch of an HTTP request ends.
	maxBatchMemory = 256 << 10
	// requestGrace is how long a request may run before a drain or a disconnect stops it between two batches.
	requestGrace = 2 * time.Second
)

const errNeedsConnection = errreply.Error("ERR this command needs a Redis connection; " +
	"over HTTP, use /multi-exec or a script for transactions, and /-/subscribe for messages")

const errSkipped = errreply.Unserved("ERR not executed, because an earlier SELECT, AUTH, HELLO, RESET, MULTI or " +
	"WATCH was rejected; put the database in the URL and the token in a header, and use /multi-exec for transactions")

var errInterrupted = errkind.Errorf(replication.ErrClosed,
	"The command had no effect, because this node is draining, stopping or isolated. Retry on another node.")

// request is the stream of a session that serves one HTTP request.
type request struct {
	*redisjson.Request
	session *session

	batchMemory  int64
	writesBefore uint64             // session.writeCount before the batch
	results      []redisjson.Result // of the batch; the pipeline accounts for their memory
	needsExec    bool               // the EXEC of a transaction is still to come
	isAnswered   bool               // the response has all its results
	interruption error              // the error for the commands that have no result when the session closes
}

// BodyLimits returns the maximum size of a request for ServeRequest, and the limiter for its memory. That is not the
// limiter for commands, because a request would then wait for its own body.
func (s *Server) BodyLimits() (int64, *backpressure.Limiter) { return s.maxCommand(), s.readAhead }

// ServeRequest runs the commands of an HTTP request in a session of their own, which does not count as a connection.
// After an error, no command has run and no response has been sent.
func (s *Server) ServeRequest(in *redisjson.Request) error {
	session := newUnlistedSession(s, in.Conn.ForRequest(), in.Token)
	defer session.release()
	defer session.conn.ReleaseRequests()
	r := &request{Request: in, session: session, interruption: errInterrupted}
	if err := r.begin(); err != nil {
		return err
	}
	total := r.Commands.Left
	r.serveBatch()
	for !r.isAnswered && !session.conn.IsClosing() && (r.HasPendingInput() || session.blocked != nil) {
		r.Host.OnInterrupt(session.cancel)
		r.serveBatch()
	}
	r.answerRest(total)
	if r.Response.Close() == nil { // partial JSON is useless, so it never counts as delivered
		session.conn.AwaitDeliveries(r.Response.Sink.Flush)
	}
	return nil
}

// begin does what a Redis client does with AUTH, SELECT and MULTI.
func (r *request) begin() error {
	s := r.session
	s.request = r
	s.stream = r
	s.client.Library = "http" // a client without a name is treated as phpredis
	selectDatabase, _ := command.Find([]byte("select"))
	if reply := selectDatabase.Handle(&s.env, [][]byte{nil, []byte(r.Database)}); reply.Kind == resp.Error {
		return errkind.Errorf(errkind.ErrForbidden,
			"NOPERM this token can access only database %[1]d; use /-/redis/%[1]d", s.client.Grant.Database())
	}
	switch r.Form {
	case redisjson.Transaction:
		s.transaction.Multi()
		r.needsExec = true
	case redisjson.Pipeline:
		r.rejectIfUnsupported()
	}
	return nil
}

// rejectIfUnsupported replaces a pipeline that names an unsupported command by the error for that command. The other
// commands would leave a state that the application does not expect, such as a hash field without its TTL.
func (r *request) rejectIfUnsupported() {
	for name := range r.Commands.Names() {
		if _, found := command.Find(name); found { // the common case needs no allocation
			continue
		}
		if reply, isUnsupported := command.Unsupported(name); isUnsupported {
			reply.Text = append(reply.Text, ", so no command of the pipeline was executed"...)
			r.session.reject(knownName(name), reply.As(resp.Unserved))
			r.Form = redisjson.Single
			r.Commands = redisjson.Commands{}
			return
		}
	}
}

// serveBatch runs the next batch, encodes its results and releases its memory.
func (r *request) serveBatch() {
	s := r.session
	r.batchMemory = 0
	r.writesBefore = s.writeCount()
	s.ServeBatch()
	s.conn.ReleaseRequests()
	if len(r.results) > 0 {
		r.failIfRetryable(r.results[0])
	}
	if r.Flush() != nil || s.draining.Err() != nil && time.Since(s.client.Connected) > requestGrace {
		s.conn.CloseAfterReplies()
	}
	s.RepliesSent()
}

// Next implements stream.
func (r *request) Next() ([][]byte, error) {
	conn := r.session.conn
	if conn.IsClosing() || !r.HasPendingInput() || r.batchMemory >= maxBatchMemory {
		return nil, nil
	}
	if r.Commands.Left == 0 {
		r.needsExec = false
		return [][]byte{[]byte("exec")}, nil
	}
	next := r.Commands.Next()
	size := int64(len(next.JSON) + next.Count*argOverhead)
	if limit := r.session.server.maxCommand(); size > limit {
		return nil, r.refuse(next, nil, fmt.Errorf("%w: a command must not exceed %d bytes", resp.ErrTooLong, limit))
	}
	memory := size + int64(len(next.JSON)) + commandOverhead // unescaping needs a temporary copy
	r.batchMemory += memory
	if r.batchMemory > backpressure.SmallBody {
		if err := conn.Reserve(memory); err != nil {
			r.interruption = err // each further command would wait as well
			conn.CloseAfterReplies()
			return nil, nil
		}
	}
	args, err := next.Args()
	if err != nil {
		return nil, r.refuse(next, nil, errreply.Error("ERR "+err.Error()))
	}
	switch cmd, found := command.Find(args[0]); {
	case found && cmd.Has(command.NeedsConnection):
		return nil, r.refuse(next, args, errNeedsConnection)
	case found && cmd.Has(command.VisitsAllKeys): // a flush can take minutes
		r.Host.OnInterrupt(r.session.cancel)
	}
	return args, nil
}

// refuse returns the error of Next for a command that does not run. args is nil if they could not be decoded. If the
// command would have changed the context of the later ones, they do not run either.
func (r *request) refuse(refused redisjson.Command, args [][]byte, err error) error {
	cmd, found := command.Find(refused.Name())
	if !found {
		return &resp.Refusal{Err: err}
	}
	if cmd.ChangesContext != nil && (args == nil || cmd.ChangesContext(args, r.session.client.Database)) {
		r.interruption = errSkipped
		r.session.conn.CloseAfterReplies()
	}
	return &resp.Refusal{Err: err, Command: cmd.Name}
}

// HasPendingInput implements stream.
func (r *request) HasPendingInput() bool { return r.Commands.Left > 0 || r.needsExec }

// AwaitPendingInput implements stream. The whole request has already arrived.
func (r *request) AwaitPendingInput() {}

// Block implements stream. The HTTP server notices a disconnect, and cancels the session.
func (r *request) Block(wait, _ func()) { wait() }
