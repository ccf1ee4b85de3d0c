package errkind

import (
	"errors"
	"slices"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/replication"
)

// rejections are the errors with which a node rejects a write before any replica receives it.
var rejections = []error{
	ErrOverloaded, ErrStarting, ErrForbidden, ErrQuota, ErrNoQuorum, membership.ErrNotSynced, membership.ErrSuspended,
	ErrDatabaseBusy, ErrDatabaseState, ErrTransactionSize,
	replication.ErrClosed, replication.ErrNotReady, replication.ErrBehind,
	replication.ErrClusterTimeUnknown, replication.ErrFenced, replication.ErrReadOnly, replication.ErrMemoryFull,
}

// MayHaveTakenEffect reports whether a write that failed with err may still have been applied. It
// decides this for every protocol, and returns true for an unknown error.
func MayHaveTakenEffect(err error) bool {
	if e, ok := errors.AsType[*replication.QuorumError](err); ok {
		return e.Written == replication.WrittenUnknown
	}
	return !slices.ContainsFunc(rejections, func(rejection error) bool { return errors.Is(err, rejection) })
}

// IsRetryable reports whether a request that failed with err may succeed later or on another node,
// and can be retried without being applied twice.
//
// Many clients retry automatically after Retry-After or TRYAGAIN, so only retryable errors get
// these replies.
func IsRetryable(err error, isWrite bool) bool {
	return Of(err).Class == Unavailable && (!isWrite || !MayHaveTakenEffect(err))
}

// IsExpected reports whether err needs no warning in the log even though it is a server error: a
// token has reached its size limit, or the node is starting, stopping or overloaded. Overload is
// logged separately, because a line for each request would add to the load.
func IsExpected(err error) bool {
	return errors.Is(err, ErrQuota) || errors.Is(err, ErrOverloaded) ||
		errors.Is(err, ErrStarting) || errors.Is(err, replication.ErrClosed)
}
