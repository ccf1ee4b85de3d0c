package redis

import (
	"github.com/protocol7/snakes/node/internal/http/redisjson"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// outcomes has the outcome for each class of error, if the command has written nothing.
var outcomes = [...]redisjson.Outcome{
	resp.Invalid:     redisjson.Invalid,
	resp.Unserved:    redisjson.Unserved,
	resp.Denied:      redisjson.Unserved,
	resp.NoSpace:     redisjson.NoSpace,
	resp.Overloaded:  redisjson.Overloaded,
	resp.Unavailable: redisjson.Unavailable,
}

// resultOf classifies a reply. mayHaveWritten is set if the command can write, and its batch may have written. isScript
// is set if it may be a script, which can write before it fails with any class.
func resultOf(reply resp.Reply, mayHaveWritten, isScript bool) redisjson.Result {
	outcome := outcomes[reply.Class]
	isOpen := reply.Class < resp.Denied // the class does not rule out a write
	switch {
	case reply.Kind != resp.Error:
		outcome = redisjson.Succeeded
	case outcome == redisjson.Invalid && !reply.IsFailure:
	case mayHaveWritten && (isScript || isOpen):
		outcome = redisjson.Unknown
	case isOpen && reply.IsFailure:
		outcome = redisjson.Failed
	}
	return redisjson.Result{Reply: reply, Outcome: outcome}
}

// addResult queues the result of a call. Unlike a Redis library, no HTTP client repeats a pipeline because one of
// its results is TRYAGAIN, so the reply needs no errreply.NotRetryable.
func (r *request) addResult(c *call) {
	if c.isQueued {
		return
	}
	canWrite := c.Command != nil && c.Command.Flags&command.ReadOnly == 0
	isScript := canWrite && c.Command.Has(command.RunsScript)
	r.results = append(r.results, resultOf(c.Reply, canWrite && r.hasWritten(), isScript))
}

func (r *request) hasWritten() bool { return r.session.writeCount() != r.writesBefore }

// failIfRetryable makes the next result the whole response, if it is the first one and the whole request can be
// retried. No command may be pending.
func (r *request) failIfRetryable(next redisjson.Result) {
	isRetryable := next.Outcome == redisjson.Overloaded || next.Outcome == redisjson.Unavailable
	if isRetryable && r.Response.Elements == 0 && r.session.writeCount() == 0 {
		r.Form = redisjson.Single
	}
}

// Flush implements stream.
func (r *request) Flush() error {
	for _, result := range r.results {
		r.encode(result)
	}
	r.results = nil
	return r.Response.Err
}

// encode adds a result to the response. For a transaction, the first result is that of EXEC, or else the rejection
// that makes EXEC abort.
func (r *request) encode(result redisjson.Result) {
	switch {
	case r.isAnswered:
	case r.Form == redisjson.Pipeline:
		r.Response.Element(result)
		return
	case r.Form == redisjson.Transaction && result.Kind == resp.Array:
		for _, reply := range result.Items {
			r.Response.Element(resultOf(reply, r.hasWritten(), true))
		}
	default:
		r.Response.Single(result)
	}
	r.isAnswered = true
}

// answerRest adds results for the commands that have not run, out of the given total.
func (r *request) answerRest(total int) {
	if r.isAnswered || r.Response.Elements == total {
		return
	}
	result := resultOf(errreply.ForRead(r.interruption), false, false)
	r.failIfRetryable(result)
	for !r.isAnswered && r.Response.Elements < total && r.Response.Err == nil {
		r.encode(result)
	}
}
