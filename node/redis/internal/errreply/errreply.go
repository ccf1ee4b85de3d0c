package errreply

import (
	"bytes"
	"errors"
	"net/http"

	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
)

// Error is an error whose text is the whole reply, including the code. It means that the command was
// rejected and had no effect.
type Error string

// Error implements error.
func (e Error) Error() string { return string(e) }

// Reply returns e as a reply.
func (e Error) Reply() resp.Reply { return resp.Errorf("%s", string(e)) }

// ForRead returns the reply to a command that failed with err and has not tried to write.
func ForRead(err error) resp.Reply { return For(err, false) }

// ForWrite returns the reply to a write that failed with err.
func ForWrite(err error) resp.Reply { return For(err, true) }

// For is ForWrite if isWrite is set, and ForRead otherwise.
func For(err error, isWrite bool) resp.Reply {
	if e, ok := errors.AsType[Error](err); ok {
		return e.Reply()
	}
	code := "TRYAGAIN"
	switch {
	case errors.Is(err, web.ErrForbidden):
		code = "NOPERM"
	case errors.Is(err, web.ErrQuota), errors.Is(err, replication.ErrMemoryFull):
		code = "OOM"
	case !web.IsRetryable(err, isWrite):
		code = "ERR"
	case errors.Is(err, web.ErrStarting), errors.Is(err, replication.ErrClosed):
		code = "LOADING" // another node can serve the command
	}
	reply := resp.Errorf("%s %s", code, Describe(err))
	reply.IsFailure = web.Status(err) >= http.StatusInternalServerError && !web.IsExpected(err)
	return reply
}

// Describe returns the message for err, without advice that applies only to HTTP.
func Describe(err error) string {
	if errors.Is(err, replication.ErrNotReady) && !errors.Is(err, web.ErrAbandoned) {
		return "This node has not joined its cluster or is still catching up. Retry, or use another node."
	}
	return web.DetailWithoutLevel(err)
}

// MayHaveTakenEffect is [web.MayHaveTakenEffect] extended to [Error].
func MayHaveTakenEffect(err error) bool {
	_, isRejection := errors.AsType[Error](err)
	return !isRejection && web.MayHaveTakenEffect(err)
}

// IsRetryable reports whether client libraries retry a command after this reply.
func IsRetryable(reply resp.Reply) bool {
	return reply.Kind == resp.Error &&
		(bytes.HasPrefix(reply.Text, []byte("TRYAGAIN ")) || bytes.HasPrefix(reply.Text, []byte("LOADING ")))
}

// PartlyWritten is the reason for NotRetryable if a command on several keys failed for some of them.
const PartlyWritten = "only some of the keys were written"

// NotRetryable replaces the code of a retryable reply by ERR and the reason. It does the same for
// OOM after a partial write, because that code means that nothing was written. It returns other
// replies unchanged.
func NotRetryable(reply resp.Reply, reason string) resp.Reply {
	isPartialOOM := reason == PartlyWritten && reply.Kind == resp.Error && bytes.HasPrefix(reply.Text, []byte("OOM "))
	if !IsRetryable(reply) && !isPartialOOM {
		return reply
	}
	_, text, _ := bytes.Cut(reply.Text, []byte(" "))
	reply.Text = resp.Errorf("ERR %s: %s", reason, text).Text
	return reply
}
