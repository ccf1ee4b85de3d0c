package errkind

import (
	"errors"
	"fmt"
	"strings"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/replication"
)

// detailError is an error with a text for the client.
type detailError struct {
	cause  error
	detail string
}

// Error implements error.
func (e *detailError) Error() string { return e.cause.Error() + ": " + e.detail }

// Unwrap is for errors.Is and errors.As.
func (e *detailError) Unwrap() error { return e.cause }

// Errorf returns an error of the cause's kind. The text says to the client what is wrong and what
// to do about it.
func Errorf(cause error, format string, args ...any) error {
	return &detailError{cause: cause, detail: fmt.Sprintf(format, args...)}
}

// Detail returns the text about err for a client.
func Detail(err error) string { return describe(err, true) }

// DetailWithoutLevel returns the text about err for a client that cannot choose a level for each
// request, because it speaks another protocol than HTTP.
func DetailWithoutLevel(err error) string { return describe(err, false) }

func describe(err error, namesLevel bool) string {
	if e, ok := errors.AsType[*detailError](err); ok {
		return e.detail
	}
	if e, ok := errors.AsType[*replication.QuorumError](err); ok && !(isReadOnly(e) && passesElsewhere(e, failingDisks(e))) {
		return describeQuorum(e, namesLevel)
	}
	if e, ok := errors.AsType[*membership.AmbiguousError](err); ok {
		return fmt.Sprintf("%s. Specify the member by its id.", e.Error())
	}
	return Of(err).detail
}

// PublicCause says in a few words, without anything private, why another node gave no answer or an
// unexpected one.
func PublicCause(err error) string {
	if k := Of(err); k.wireName != internal.wireName {
		return strings.ToLower(k.Title)
	}
	return "no response"
}

// PublicWriteError returns why a plain PUT would fail now, without anything private. err comes from
// the coordinator and may be nil. The text mentions no write, because none was tried.
func PublicWriteError(err error) error {
	if err == nil {
		return nil
	}
	e, ok := errors.AsType[*replication.QuorumError](err)
	if !ok {
		return errors.New(Detail(err))
	}
	if d := failingDisks(e); d.Count() > 0 {
		if isReadOnly(e) && passesElsewhere(e, d) {
			return errors.New(Detail(err))
		}
		return fmt.Errorf("a plain PUT needs %d of %s, and %s", e.Need, verdict.Count(e.Known, "member", "members"), describeWritableMembers(e, d))
	}
	missing := ""
	if names := e.Receipt.Missing; len(names) > 0 {
		missing = "; missing: " + strings.Join(names, ", ")
	}
	return fmt.Errorf("a plain PUT needs %d of %s; %s alive%s", e.Need, verdict.Count(e.Known, "member", "members"), verdict.Count(e.Alive, "is", "are"), missing)
}
