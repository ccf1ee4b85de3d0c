package errkind

import (
	"errors"
	"fmt"
	"strings"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/replication"
)

const localDataAdvice = " With r=1 and w=1, it serves requests from its local data."

// detailError is an error with a message for the client.
type detailError struct {
	cause  error
	detail string
}

// Error implements error.
func (e *detailError) Error() string { return e.cause.Error() + ": " + e.detail }

// Unwrap returns the cause.
func (e *detailError) Unwrap() error { return e.cause }

// Errorf returns an error that wraps cause and has a message for the client. The message should
// state what is wrong and what to do about it.
func Errorf(cause error, format string, args ...any) error {
	return &detailError{cause: cause, detail: fmt.Sprintf(format, args...)}
}

// Detail returns the message about err for a client. After a quorum error, it may suggest a lower
// consistency level as a query parameter.
func Detail(err error) string { return describe(err, true) }

// HasOwnDetail reports whether err has a message from Errorf.
func HasOwnDetail(err error) bool { return isType[*detailError](err) }

// DetailWithoutLevel is like Detail, but suggests no consistency level. It is for protocols that
// cannot choose one per request.
func DetailWithoutLevel(err error) string { return describe(err, false) }

func describe(err error, namesLevel bool) string {
	if e, ok := errors.AsType[*detailError](err); ok {
		return e.detail
	}
	if e, ok := errors.AsType[*replication.QuorumError](err); ok && !failsOnlyHere(e) {
		return describeQuorum(e, namesLevel)
	}
	if e, ok := errors.AsType[*membership.AmbiguousError](err); ok {
		return fmt.Sprintf("%s. Specify the member by its id.", e.Error())
	}
	if !namesLevel {
		return strings.TrimSuffix(Of(err).detail, localDataAdvice)
	}
	return Of(err).detail
}

// PublicCause summarizes why a request to another node failed. The summary contains no private
// data.
func PublicCause(err error) string {
	if k := Of(err); k.wireName != internal.wireName {
		return strings.ToLower(k.Title)
	}
	return "no response"
}

// PublicWriteError turns the result of the coordinator's Writable, which may be nil, into an error
// without private data. The message does not mention the outcome of a write, because none was
// attempted.
func PublicWriteError(err error) error {
	if err == nil {
		return nil
	}
	e, ok := errors.AsType[*replication.QuorumError](err)
	if !ok || failsOnlyHere(e) {
		return errors.New(Detail(err))
	}
	members := text.Count(e.Known, "member", "members")
	if d := failingDisks(e); d.Count() > 0 {
		return fmt.Errorf("a plain PUT needs %d of %s, and %s", e.Need, members, describeWritableMembers(e, d))
	}
	missing := ""
	if names := e.Receipt.Missing; len(names) > 0 {
		missing = "; missing: " + strings.Join(names, ", ")
	}
	alive := text.Count(e.Alive, "is", "are")
	return fmt.Errorf("a plain PUT needs %d of %s; %s alive%s", e.Need, members, alive, missing)
}

// Truncate shortens input from a client, so that an error message can quote it.
func Truncate(s string) string {
	if len(s) > 40 {
		return s[:40] + "..."
	}
	return s
}
