package kv

import (
	"errors"
	"fmt"
	"strings"

	"github.com/protocol7/snakes/replication/version"
)

var (
	// ErrNotReady is wrapped by the errors of a node that has not joined a cluster yet, and of
	// one that is not synced and is asked for a pull or a look-up.
	ErrNotReady = errors.New("node is not ready")
	// ErrPullGone is returned for a pull that is not open on the answering node, or not any more.
	ErrPullGone = errors.New("pull is not open")
	// ErrNotSent is wrapped by errors of Peers for a request that never left this node, because
	// too many were waiting or its context ended first. It says nothing about the other node.
	ErrNotSent = errors.New("request was not sent")
	// ErrUnheard is wrapped by errors of Peers for a request that the other node may have carried
	// out: this node had no room for the answer, or a retry was refused. It says nothing about the
	// other node.
	ErrUnheard = errors.New("no response was received")
	// ErrBehind is returned for a backup, and for a restore as new, if writes that another node has
	// did not arrive in time. It is also returned for a watch on a node that was away and still lacks
	// what was written meanwhile.
	ErrBehind = errors.New("node is missing writes that another node has")
	// ErrMemoryFull is wrapped by the error for a write of a new key that a member has no memory for.
	// Nothing was written.
	ErrMemoryFull = errors.New("no memory for new keys")
	// ErrClosed is returned by calls to a Coordinator after its Close.
	ErrClosed = errors.New("coordinator is closed")

	// ErrOwnCrowded is why a write did not reach this node's own store.
	ErrOwnCrowded = fmt.Errorf("%w: too many writes are queued for this node's disk", ErrNotSent)

	// ErrForgetful is the answer of a node that has stored a record, but may have forgotten a promise
	// not to accept it.
	ErrForgetful = fmt.Errorf("%w: it has the record, but cannot vote until it has recovered its promises", ErrNotReady)

	// ErrPromoted is why the answer of a learner that has become a member since does not count.
	ErrPromoted = fmt.Errorf("%w: it has just become a voting member, so the request is retried", ErrNotReady)

	// ErrCatchingUp is the answer of a node that is not synced.
	ErrCatchingUp = fmt.Errorf("%w: it has not caught up", ErrNotReady)

	ErrSilent   = errors.New("no response in time")
	ErrLate     = errors.New("too late to repair the replica")
	ErrNonsense = errors.New("invalid response")
	// ErrIncomplete ends a pull in which the source could not read a record.
	ErrIncomplete = errors.New("the peer could not read a record")
)

// Receipt says which replicas took part in a request.
type Receipt struct {
	// Version is the version that was written or read; zero if there is none.
	Version version.Version
	// Acks is the number of replicas that took part in time, of the N that should exist: the
	// members of the roster in force.
	Acks, N int
	// Missing are the names of the members that are not live or failed in this request, ascending;
	// nil if there are none.
	Missing []string
	// Ends is Record.Ends of a value that was written with a time to live.
	Ends int64
}

// Written is what a failed write may have left behind.
type Written string

const (
	// WrittenNo: no replica has the write, and none will get it.
	WrittenNo Written = "no"
	// WrittenUnknown: some replicas may have the write, and clients may see it later.
	WrittenUnknown Written = "unknown"
)

// QuorumError is returned by requests in which fewer replicas took part than the level needs. Its
// numbers are those of the roster in which the level was missed: the one in force, except while the
// roster changes.
type QuorumError struct {
	// Op is "put", "delete", "update", "get", "list", "backup" or "restore".
	Op string
	// Need is how many replicas the level asks for, Alive how many members can be asked,
	// Known how many should exist, Acks how many took part in time.
	Need, Alive, Known, Acks int
	// Written is empty for reads.
	Written Written
	// Receipt is the same in the terms of the roster in force.
	Receipt Receipt
	// Causes are the failures of single replicas, ascending by id.
	Causes []Cause
	// Conditional: the write was conditional, which takes a majority at any level.
	Conditional bool
	// Ended: the value has just expired, so it takes a majority at any level to tell whether it is
	// still there.
	Ended bool
	// Err is nil, or the error of the caller's context that ended before the level was met.
	Err error
}

// Cause is why one replica took no part.
type Cause struct {
	ID, Name string
	// Self: the replica is the coordinator's own store.
	Self bool
	Err  error
}

// Error implements error.
func (e *QuorumError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %d of %d required replicas responded, %d of %d members are available",
		e.Op, e.Acks, e.Need, e.Alive, e.Known)
	for _, cause := range e.Causes {
		fmt.Fprintf(&b, "; %s: %v", cause.Name, cause.Err)
	}
	if e.Err != nil {
		fmt.Fprintf(&b, "; %v", e.Err)
	}
	return b.String()
}

// Unwrap returns why this node's own store took no part, and why the wait ended, if either is so.
// It leaves out the causes of other replicas: a peer's full disk says nothing about this node.
func (e *QuorumError) Unwrap() []error {
	var errs []error
	for _, cause := range e.Causes {
		if cause.Self {
			errs = append(errs, cause.Err)
		}
	}
	if e.Err != nil {
		errs = append(errs, e.Err)
	}
	return errs
}

// IsOfRecord reports whether err, of a call to another node, is about a record in its store.
func IsOfRecord(err error) bool {
	return errors.Is(err, ErrNotFound) || errors.Is(err, ErrDamaged) || errors.Is(err, ErrFenced)
}

// IsOfDisk reports whether err, of a call to another node, is about the disk of that node, or about
// this node's, which could not store what came with the answer. Either way the node has answered.
func IsOfDisk(err error) bool { return errors.Is(err, ErrDiskFull) || errors.Is(err, ErrReadOnly) }

// UnseenError says that this node has not seen a write that a read names. It wraps ErrBehind,
// unless the write is lost.
type UnseenError struct {
	Version version.Version
	// Missing are the names of the members that may have the write but did not answer, ascending.
	Missing []string
	// Lost: no member has the write.
	Lost bool
}

// Error implements error.
func (e *UnseenError) Error() string {
	switch {
	case e.Lost:
		return fmt.Sprintf("no member has seen write %v", e.Version)
	case len(e.Missing) > 0:
		return fmt.Sprintf("write %v is not on this node, and members that may have it did not respond: %s", e.Version, strings.Join(e.Missing, ", "))
	}
	return fmt.Sprintf("write %v did not arrive in time", e.Version)
}

// Unwrap is for errors.Is.
func (e *UnseenError) Unwrap() error {
	if e.Lost {
		return nil
	}
	return ErrBehind
}

// ErrTimeless is returned by PutFor if this node does not know the time. It has compared clocks
// with no other member, or with a single one that differs, since its machine was started.
var ErrTimeless = errors.New("cluster time is unknown: this node has compared clocks with too few members")

// LossError is the Err of an Outcome for a record that was not applied because of a conflict.
// Applying it would have discarded the older of two records, which the writer of the newer record
// may not have seen. Loser is the version of the older record, which is either the record being
// applied or the current record. See Store.RefuseConflicts.
type LossError struct{ Loser version.Version }

// ConflictError is the preferred name for LossError.
type ConflictError = LossError

// Error implements error.
func (e *LossError) Error() string {
	return fmt.Sprintf("the write at %v would be overwritten without having been read", e.Loser)
}
