package errkind

import (
	"context"
	"errors"
	"fmt"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/replication"
)

// These errors reject a request before it reaches the coordinator. Most have no default message, so
// wrap them with [Errorf].
var (
	ErrBadParameter   = errors.New("bad parameter")
	ErrBadHeader      = errors.New("bad header")
	ErrBadMessage     = errors.New("bad message")
	ErrNoResource     = errors.New("no such resource")
	ErrForbidden      = errors.New("forbidden")
	ErrQuota          = errors.New("size limit of the token reached")
	ErrUnauthorized   = errors.New("unauthorized")
	ErrHost           = errors.New("host not allowed")
	ErrMethod         = errors.New("method not allowed")
	ErrTimeout        = errors.New("timeout")
	ErrLengthRequired = errors.New("length required")
	ErrTooLarge       = errors.New("too large")
	ErrMisdirected    = errors.New("request was meant for another node")
	ErrProtocol       = errors.New("incompatible peer protocol")
	ErrPrecondition   = errors.New("precondition failed")
	ErrNotANumber     = errors.New("not a number")
	ErrUnsupported    = errors.New("unsupported")
	ErrPlainHTTP      = errors.New("plain HTTP on a TLS port")
	ErrInternal       = errors.New("internal error")
	ErrStarting       = errors.New("node is starting")
	ErrNotCovered     = errors.New("not covered by the history")
	ErrBadBackup      = errors.New("backup is incomplete or corrupt")
)

// These errors reject an operator's request in the current state of the node.
var (
	// ErrLeaving means that the node cannot be undrained, because it is leaving its cluster.
	ErrLeaving = errors.New("node is leaving")
	// ErrWrongNode means that the request names another node, as it can behind a load balancer.
	ErrWrongNode = errors.New("request is for another node")
	// ErrSynced means that the node needs no repair.
	ErrSynced = errors.New("node is synced")
	// ErrProfiling means that the process is already recording a CPU profile.
	ErrProfiling = errors.New("CPU profile in progress")
	// ErrMaybeAlive means that the member to forget does not respond, but is not marked as failed
	// yet.
	ErrMaybeAlive = errors.New("member may be alive")
	// ErrTokenState means that the nodes or the existing tokens do not allow a change of the stored tokens.
	ErrTokenState = errors.New("stored tokens were not changed")
	// ErrHistoryState means that the nodes, the databases or the other prefixes do not allow history for a prefix.
	ErrHistoryState = errors.New("history was not turned on")
	// ErrNeedsForce means that a change of a size limit could harm an application, and has not been confirmed.
	ErrNeedsForce = errors.New("the change needs a confirmation")
)

// These errors are for pub/sub and stored tokens, which need a majority but have no consistency levels.
var (
	// ErrNoQuorum means that the node rejected a request because it cannot reach a majority.
	ErrNoQuorum = errors.New("no majority is reachable")
	// ErrUnconfirmed means that a message was sent, and no majority acknowledged it.
	ErrUnconfirmed = errors.New("no majority has acknowledged the message")
)

// These errors reject a request for a database.
var (
	// ErrDatabaseBusy means that the database cannot run the request now.
	ErrDatabaseBusy = errors.New("database is busy")
	// ErrDatabaseState means that the contents or the mode of the database do not allow the request.
	ErrDatabaseState = errors.New("not possible in this database")
	// ErrSharedKeys means that database 0 would hide existing keys from Redis clients.
	ErrSharedKeys = errors.New("database 0 has keys")
	// ErrTransactionSize means that a transaction was rolled back because it exceeded a limit.
	ErrTransactionSize = fmt.Errorf("transaction is %w", ErrTooLarge)
)

// These errors reject a request for a lock.
var (
	ErrLockHeld = errors.New("lock is held")
	ErrLockLost = errors.New("lock is lost")
	ErrNotLock  = errors.New("not a lock")
)

// ErrOverloaded means that the node rejected a request without starting it. A peer treats it like a
// request that was never sent: it had no effect, and the node is not considered failed.
var ErrOverloaded = fmt.Errorf("overloaded: %w", replication.ErrNotSent)

// Kind describes how one kind of error is reported to clients and peers.
type Kind struct {
	// matches reports whether an error is of this kind.
	matches func(error) bool
	// wireName identifies the kind in messages between nodes. The receiver maps it to cause.
	wireName string
	cause    error

	// Class determines the reply in each protocol.
	Class Class
	// Code is the stable, machine-readable name that clients see. Kinds can share one.
	Code string
	// Title is a short summary for people.
	Title string
	// detail is the message for errors that were not created by Errorf.
	detail string
}

// kinds lists all kinds of errors. The first match wins, so the order matters.
var kinds = []Kind{
	// A quorum error that disks have caused is reported as a disk error, so these rows come first.
	newKind(replication.ErrDiskFull, "disk-full", NoSpace, "disk-full", "Disk full",
		"This node has no disk space for the write. Free some space or delete keys.").withQuorumRule(isFull),
	newKind(replication.ErrMemoryFull, "memory-full", NoSpace, "memory-full", "Memory full",
		"A member has no memory for new keys. Add memory or delete keys."),
	newKind(replication.ErrReadOnly, "read-only", Unavailable, "not-ready", "Node is read-only",
		"This node had a disk error and rejects writes until it is restarted. Send the request to another member.",
	).withQuorumRule(isReadOnly),
	{
		matches: isType[*replication.QuorumError], wireName: "quorum", cause: ErrInternal,
		Class: Unavailable, Code: "quorum", Title: "Quorum not met",
	},
	{
		matches: isType[*membership.AmbiguousError], wireName: "ambiguous", cause: ErrInternal,
		Class: Conflict, Code: "conflict", Title: "Ambiguous member name",
	},
	newKind(replication.ErrNotReady, "joining", Unavailable, "not-ready", "Node is joining",
		"This node has not reached its cluster or has not caught up yet. Retry, or use another member."+
			localDataAdvice),
	newKind(replication.ErrBehind, "behind", Unavailable, "not-ready", "Node is behind",
		"This node is waiting for writes that other members have. Retry, or use another member."),
	newKind(ErrStarting, "starting", Unavailable, "not-ready", "Node is starting",
		"This node is still loading its data. Retry, or use another member."),
	newKind(replication.ErrClosed, "stopping", Unavailable, "not-ready", "Node is stopping",
		"This node is shutting down. Use another member."),
	newKind(replication.ErrBadSpan, "bad-span", Invalid, "bad-parameter", "Bad parameter",
		"prefix and after must be valid key prefixes, and a page must have 1 to 1000 keys."),
	newKind(replication.ErrBadKey, "bad-key", Invalid, "bad-key", "Bad key", "The key is invalid."),
	newKind(replication.ErrNotFound, "not-found", NotFound, "not-found", "Not found", "The key does not exist."),
	newKind(replication.ErrDamaged, "damaged", Internal, "internal", "Record damaged",
		"The record of this key is corrupt on this node. Read it from another member."),
	newKind(replication.ErrDeclined, "declined", Unavailable, "not-ready", "Key is being written",
		"Another client is writing this key. Retry the request."),
	newKind(replication.ErrFenced, "fenced", Unavailable, "not-ready", "Key is being written",
		"Another client is making a conditional write to this key. Retry the request."),
	newKind(replication.ErrClusterTimeUnknown, "timeless", Unavailable, "not-ready", "Cluster time is unknown",
		"This node cannot determine which values have expired. "+
			"Since its machine booted, it has reached no other member, or only a member whose clock differs. "+
			"Retry in a second, and synchronize the clocks if the error persists. Nothing was written."),
	newKind(replication.ErrPullGone, "pull-gone", Gone, "not-found", "Pull is gone",
		"The pull was closed. Start a new pull."),
	newKind(membership.ErrUnknownMember, "unknown-member", NotFound, "not-found", "No such member",
		"No member has this name or id. GET /-/members lists the members."),
	newKind(membership.ErrMemberAlive, "member-alive", Conflict, "conflict", "Member is alive",
		"A live member cannot be forgotten. Stop it first."),
	newKind(ErrMaybeAlive, "maybe-alive", Conflict, "conflict", "Member may be alive",
		"This member is not responding, but has not been marked as failed yet. "+
			"Retry in a few seconds, when GET /-/members shows it as failed."),
	newKind(membership.ErrLastMember, "last-member", Conflict, "conflict", "Last member",
		"This is the only member, so no other member can take over its data. Stop the node instead. "+
			"To start a new cluster, use an empty data directory."),
	newKind(membership.ErrTooFewStay, "too-few-stay", Conflict, "conflict", "Too few members would remain",
		"Too few of the remaining members are alive, caught up and able to store writes. "+
			"Start the other members and repair their disks, or forget any that are permanently lost, and then retry."),
	newKind(membership.ErrNotMember, "not-member", Conflict, "conflict", "Not a member yet",
		"This node is still catching up and is not a member yet, so it cannot leave. "+
			"Stop it, then forget it by sending DELETE /-/members/NAME to a member."),
	newKind(ErrLeaving, "leaving", Conflict, "conflict", "Node is leaving",
		"This node is leaving its cluster. To cancel that, stop the node."),
	newKind(ErrSynced, "synced", Conflict, "conflict", "Node is synced",
		"This node has all its data, so there is nothing to repair."),
	newKind(ErrProfiling, "profiling", Conflict, "conflict", "CPU profile in progress",
		"This process is already recording a CPU profile. Retry when that has finished."),
	newKind(membership.ErrNotSynced, "not-synced", Unavailable, "not-ready", "Member is catching up",
		"This member must catch up before it can take part in membership changes. "+
			"Retry when GET /-/ready succeeds, or use another member."),
	newKind(membership.ErrNotSpared, "not-spared", Conflict, "conflict", "Members are behind",
		"The remaining members are still fetching writes that they missed, "+
			"and could lose some of them without this member. Nothing was changed. "+
			"Retry when GET /-/members shows that no member is behind, "+
			"or use ?force=1 if the missing writes are permanently lost."),
	newKind(membership.ErrMinority, "minority", Conflict, "conflict", "No majority of members",
		"A majority of the members must accept this change, but fewer are live. Nothing was changed. "+
			"Retry when more members are alive, or use ?force=1 if they will never return."),
	newKind(membership.ErrNoMajority, "no-majority", Conflict, "conflict", "No majority of members",
		"A majority of the members did not accept this change in time, but it may still take effect. "+
			"Retry when more members are alive, or use ?force=1 if they will never return."),
	newKind(membership.ErrRemoved, "removed", Gone, "removed", "Node was removed",
		"The requesting node was removed from this cluster and can rejoin only with a new id."),
	newKind(membership.ErrOtherCluster, "other-cluster", Misdirected, "misdirected", "Wrong cluster",
		"This node belongs to another cluster."),
	newKind(membership.ErrSuspended, "suspended", Unavailable, "not-ready", "Member is suspended",
		"The only member may have bootstrapped this cluster by mistake. For the cause, run snakes status."),
	newKind(membership.ErrDuplicateID, "twin", Conflict, "conflict", "Node id is taken",
		"Another live process has the same node id."),

	newKind(ErrDatabaseBusy, "database-busy", Unavailable, "not-ready", "Database is busy", ""),
	newKind(ErrDatabaseState, "database-state", Conflict, "conflict", "Not possible in this database", ""),
	newKind(ErrTokenState, "token-state", Conflict, "conflict", "Tokens not changed", ""),
	newKind(ErrHistoryState, "history-state", Conflict, "conflict", "History not turned on", ""),
	newKind(ErrNotCovered, "not-covered", Conflict, "not-covered", "Not covered by the history", ""),
	newKind(ErrNeedsForce, "needs-force", Conflict, "needs-force", "Confirm the change with force=1", ""),
	newKind(ErrSharedKeys, "shared-keys", Conflict, "shared-keys", "Database 0 has keys", ""),
	newKind(ErrNoQuorum, "no-quorum", Unavailable, "not-ready", "No majority of members", ""),
	newKind(ErrUnconfirmed, "unconfirmed", Unavailable, "quorum", "Message not acknowledged", ""),
	newKind(ErrBadParameter, "bad-parameter", Invalid, "bad-parameter", "Bad parameter", ""),
	newKind(ErrBadBackup, "bad-backup", Invalid, "bad-backup", "Invalid backup", ""),
	newKind(ErrBadHeader, "bad-header", Invalid, "bad-header", "Bad header", ""),
	newKind(ErrBadMessage, "bad-message", Invalid, "bad-message", "Bad message between nodes", ""),
	newKind(ErrProtocol, "protocol", Invalid, "bad-header", "Incompatible peer protocol", ""),
	newKind(ErrNoResource, "no-resource", NotFound, "not-found", "Not found", ""),
	newKind(ErrUnauthorized, "unauthorized", Unauthenticated, "unauthorized", "Unauthorized", ""),
	newKind(ErrHost, "host", Misdirected, "misdirected", "Host not allowed", ""),
	newKind(ErrForbidden, "forbidden", Forbidden, "forbidden", "Forbidden", ""),
	newKind(ErrQuota, "quota", NoSpace, "quota-exceeded", "Quota exceeded", ""),
	newKind(ErrMethod, "method", BadMethod, "method-not-allowed", "Method not allowed", ""),
	newKind(ErrTimeout, "timeout", Timeout, "timeout", "Timeout", ""),
	newKind(ErrLengthRequired, "length-required", LengthRequired, "length-required", "Length required", ""),
	newKind(ErrPlainHTTP, "plain", Invalid, "bad-header", "Plain HTTP",
		"Client sent an HTTP request to an HTTPS server."),
	newKind(ErrTooLarge, "too-large", TooLarge, "too-large", "Too large", ""),
	newKind(ErrMisdirected, "misdirected", Misdirected, "misdirected", "Misdirected", ""),
	newKind(ErrWrongNode, "wrong-node", Misdirected, "wrong-node", "Wrong node", ""),
	newKind(ErrOverloaded, "overloaded", Unavailable, "overloaded", "Node is overloaded",
		"This node is overloaded and did not execute the request. Retry later or on another member."),
	newKind(ErrPrecondition, "precondition", PreconditionFailed, "precondition-failed", "Precondition failed", ""),
	newKind(ErrNotANumber, "no-number", Conflict, "conflict", "Not a number", ""),
	newKind(ErrLockHeld, "lock-held", Conflict, "lock-held", "Lock is held", ""),
	newKind(ErrLockLost, "lock-lost", Conflict, "lock-lost", "Not the holder",
		"This holder does not have the lock. It was released, has expired, or was granted with another ID."),
	newKind(ErrNotLock, "not-a-lock", Conflict, "not-a-lock", "Not a lock",
		"The value of this key is not a lock for one holder. Use another name, or 'snakes lock' for a semaphore."),
	newKind(ErrUnsupported, "unsupported", Unsupported, "unsupported", "Unsupported", ""),
	newKind(context.Canceled, "canceled", Timeout, "timeout", "Request canceled",
		"The request was canceled before it completed. Retry it."),
	newKind(context.DeadlineExceeded, "deadline", Unavailable, "not-ready", "Request timed out",
		"The request timed out on the node. Retry it."),
}

// internal is the kind of the errors that match no row of kinds.
var internal = newKind(ErrInternal, "internal", Internal, "internal", "Internal error",
	"An internal error occurred. For details, search the node's log for this request id.")

func newKind(cause error, wireName string, class Class, code, title, detail string) Kind {
	return Kind{
		matches:  func(err error) bool { return errors.Is(err, cause) },
		wireName: wireName,
		cause:    cause,
		Class:    class,
		Code:     code,
		Title:    title,
		detail:   detail,
	}
}

func isType[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// withQuorumRule returns a copy of k that matches a quorum error if and only if matches accepts it,
// regardless of the errors that it wraps.
func (k Kind) withQuorumRule(matches func(*replication.QuorumError) bool) Kind {
	others := k.matches
	k.matches = func(err error) bool {
		if e, ok := errors.AsType[*replication.QuorumError](err); ok {
			return matches(e)
		}
		return others(err)
	}
	return k
}

// Of returns the kind of err, which must not be nil.
func Of(err error) Kind {
	for _, k := range kinds {
		if k.matches(err) {
			return k
		}
	}
	return internal
}

// WireName returns the name of err's kind in messages between nodes.
func WireName(err error) string { return Of(err).wireName }

// WireNames returns the names of all kinds, so that tests can check that a protocol handles each.
func WireNames() (names []string) {
	for _, k := range kinds {
		names = append(names, k.wireName)
	}
	return append(names, internal.wireName)
}

// ErrorByWireName returns the error for a name that [WireName] has returned on another node. It
// returns ErrInternal if this release does not know the name.
func ErrorByWireName(name string) error {
	for _, k := range kinds {
		if k.wireName == name {
			return k.cause
		}
	}
	return ErrInternal
}
