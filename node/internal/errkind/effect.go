package errkind

import (
	"errors"
	"slices"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/replication"
)

// rejections are the errors with which a node turns down a write before any replica receives it.
var rejections = []error{
	ErrOverloaded, ErrStarting, ErrForbidden, ErrQuota, membership.ErrNotSynced,
	replication.ErrClosed, replication.ErrNotReady, replication.ErrBehind,
	replication.ErrTimeless, replication.ErrFenced, replication.ErrReadOnly, replication.ErrMemoryFull,
}

// MayHaveTakenEffect reports whether a write that failed with err may still have been applied. It is
// the only place that decides this, for every protocol. An error that it does not know may have had
// any effect.
func MayHaveTakenEffect(err error) bool {
	if e, ok := errors.AsType[*replication.QuorumError](err); ok {
		return e.Written == replication.WrittenUnknown
	}
	return !slices.ContainsFunc(rejections, func(rejection error) bool { return errors.Is(err, rejection) })
}

// IsRetryable reports whether a request that failed with err may succeed later or on another node, and
// can be sent again without being applied twice.
//
// Many clients retry automatically after Retry-After or TRYAGAIN, so only such a request gets them.
func IsRetryable(err error, isWrite bool) bool {
	return Of(err).Class == Unavailable && (!isWrite || !MayHaveTakenEffect(err))
}

// IsExpected reports whether err needs no warning in the log, whatever its status: the client has reached
// its size limit, or the node is starting or stopping. Overload is logged by CountOverload, because a
// line for each request would add to the load.
func IsExpected(err error) bool {
	return errors.Is(err, ErrQuota) || errors.Is(err, replication.ErrClosed) || errors.Is(err, ErrStarting) || errors.Is(err, ErrOverloaded)
}
