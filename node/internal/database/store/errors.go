package store

import (
	"cmp"
	"errors"
	"slices"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

// IsUnknownOutcome reports whether the write that has returned err may have taken effect.
func IsUnknownOutcome(err error) bool {
	missed, ok := errors.AsType[*replication.QuorumError](err)
	return ok && missed.Written == replication.WrittenUnknown
}

// WithoutEffect returns the error of another operation as that of a write that has not been attempted.
func WithoutEffect(err error) error {
	missed, ok := errors.AsType[*replication.QuorumError](err)
	if !ok {
		return err
	}
	if missed.Acks >= missed.Need {
		return ErrContended
	}
	own := *missed
	own.Op = "update"
	own.Written = replication.WrittenNo
	own.Conditional = true
	return &own
}

// AsRead returns the error of a transaction or a write-back as that of a client's read.
func AsRead(err error) error {
	missed, ok := errors.AsType[*replication.QuorumError](err)
	if !ok {
		return err
	}
	own := *missed
	own.Op = "get"
	own.Written = ""
	own.Conditional = false
	return &own
}

// ErrContended is the error of a transaction that did not get its turn in time, and has had no effect.
var ErrContended = errkind.Errorf(errkind.ErrDatabaseBusy,
	"The database was too busy to run the request in time. Nothing was written. Retry the request. "+
		"If this persists, check whether the disks or CPUs are saturated.")

// IsContended reports whether a transaction has failed only because it did not get its turn in time.
func IsContended(err error) bool { return errors.Is(err, ErrContended) }

// NotReadyError returns the error for a client of a database in another state than Ready.
func NotReadyError(number int, s head.State) error {
	s = cmp.Or(s, head.Dropping) // the client's next command creates it again
	return errkind.Errorf(errkind.ErrDatabaseBusy,
		"Database %d is being created, converted, restored or dropped (state %q). Nothing was written. "+
			"Retry, or check it with: snakes db list", number, s)
}

// IsDamage reports whether a corrupt record on any node has contributed to err.
func IsDamage(err error) bool {
	missed, ok := errors.AsType[*replication.QuorumError](err)
	return errors.Is(err, replication.ErrDamaged) || ok && slices.ContainsFunc(missed.Causes,
		func(c replication.Cause) bool { return errors.Is(c.Err, replication.ErrDamaged) })
}

// IsOutOfSpace reports whether err is caused by a lack of space.
func IsOutOfSpace(err error) bool { return errkind.Of(err).Class == errkind.NoSpace }
