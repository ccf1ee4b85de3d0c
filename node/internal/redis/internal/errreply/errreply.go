package errreply

import (
	"bytes"
	"errors"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/replication"
)

// Error is an error whose text is the whole reply, including the code. It means that the command was
// rejected and had no effect.
type Error string

// Error implements error.
func (e Error) Error() string { return string(e) }

// Reply returns e as a reply.
func (e Error) Reply() resp.Reply { return resp.Errorf("%s", string(e)) }

// Unserved is like Error for a valid command that the node could not serve.
type Unserved string

// Error implements error.
func (e Unserved) Error() string { return string(e) }

// Reply returns e as a reply.
func (e Unserved) Reply() resp.Reply { return resp.Unservedf("%s", string(e)) }

// rejection is an Error, an Unserved or a Limit.
type rejection interface {
	error
	Reply() resp.Reply
}

// Limit is an Error that is attributed to a missing feature, although its code does not show that.
type Limit struct {
	Text  Error
	Lacks resp.Feature
}

// Error implements error.
func (l Limit) Error() string { return string(l.Text) }

// Reply returns l as a reply.
func (l Limit) Reply() resp.Reply { return Unserved(l.Text).Reply().Lacking(l.Lacks) }

// Is makes a script that has run out of time or memory an errkind.ErrTransactionSize.
func (l Limit) Is(target error) bool {
	return target == errkind.ErrTransactionSize && l.Lacks == resp.LargeScripts
}

// ForRead returns the reply to a command that failed with err and has not tried to write.
func ForRead(err error) resp.Reply { return For(err, false) }

// ForWrite returns the reply to a write that failed with err.
func ForWrite(err error) resp.Reply { return For(err, true) }

// For is ForWrite if isWrite is set, and ForRead otherwise.
func For(err error, isWrite bool) resp.Reply {
	if e, ok := errors.AsType[rejection](err); ok {
		return e.Reply()
	}
	isFailure := errkind.Of(err).Class.IsServerError() && !errkind.IsExpected(err)
	code, class := "TRYAGAIN", resp.Overloaded
	switch {
	case errors.Is(err, errkind.ErrForbidden):
		code, class = "NOPERM", resp.Denied
	case errors.Is(err, errkind.ErrQuota), errors.Is(err, replication.ErrMemoryFull):
		code, class = "OOM", resp.NoSpace
	case errors.Is(err, errkind.ErrTooLarge):
		code, class = "TOOLARGE", resp.Denied
	case errkind.Of(err).Class == errkind.Invalid:
		code, class = "ERR", resp.Invalid
	case !errkind.IsRetryable(err, isWrite):
		code, class = "ERR", resp.Unserved
	case errors.Is(err, errkind.ErrStarting), errors.Is(err, replication.ErrClosed):
		code, class = "LOADING", resp.Unavailable
	case isFailure:
		class = resp.Unavailable
	}
	reply := resp.Errorf("%s %s", code, Describe(err)).As(class)
	reply.IsFailure = isFailure
	return reply
}

// Describe returns the message for err, without advice that applies only to HTTP.
func Describe(err error) string {
	if errors.Is(err, replication.ErrNotReady) && !errkind.HasOwnDetail(err) {
		return "This node has not joined its cluster or is still catching up. Retry, or use another node."
	}
	detail := errkind.DetailWithoutLevel(err)
	if detail == errkind.Detail(errkind.ErrInternal) { // it refers to a request id
		return "An internal error occurred. The node's log has the details."
	}
	return detail
}

// MayHaveTakenEffect is [errkind.MayHaveTakenEffect] extended to [Error].
func MayHaveTakenEffect(err error) bool {
	_, isRejection := errors.AsType[rejection](err)
	return !isRejection && errkind.MayHaveTakenEffect(err)
}

// IsRetryable reports whether client libraries retry a command after this reply.
func IsRetryable(reply resp.Reply) bool {
	return reply.Kind == resp.Error &&
		(bytes.HasPrefix(reply.Text, []byte("TRYAGAIN ")) || bytes.HasPrefix(reply.Text, []byte("LOADING ")))
}

// PartlyWritten is the reason for NotRetryable if a command fails inside a block that has run.
const PartlyWritten = "the other commands of the transaction have run"

// NotRetryable replaces the code of a retryable reply by ERR and the reason. It does the same for
// OOM after a partial write, because that code means that nothing was written. It returns other
// replies unchanged.
func NotRetryable(reply resp.Reply, reason string) resp.Reply {
	isPartialOOM := reason == PartlyWritten && reply.Class == resp.NoSpace
	if !IsRetryable(reply) && !isPartialOOM {
		return reply
	}
	_, text, _ := bytes.Cut(reply.Text, []byte(" "))
	reply.Text = resp.Errorf("ERR %s: %s", reason, text).Text
	return reply.As(resp.Unserved)
}

// raisingPrefix makes phpredis raise an exception. It returns false for all other ERR replies than those that start
// with "ERR AUTH" (redis_error_throw in its library.c). A new code would break released versions of snakes check and
// snakes import.
const raisingPrefix = "ERR AUTHORITATIVE reply not available: "

// ForPhpredis adds raisingPrefix to an ERR reply that is not the client's fault, and returns other replies
// unchanged. A reply that another node has forwarded has only IsFailure.
func ForPhpredis(reply resp.Reply) resp.Reply {
	if reply.Class != resp.Invalid || reply.IsFailure {
		if text, found := bytes.CutPrefix(reply.Text, []byte("ERR ")); found {
			reply.Text = append([]byte(raisingPrefix), text...)
		}
	}
	return reply
}
