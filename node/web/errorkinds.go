package web

import (
	"context"
	"errors"
	"fmt"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/replication"
)

// Causes for which the HTTP side itself refuses a request. Errorf adds the detail for the client.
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
	errLengthRequired = errors.New("length required")
	ErrTooLarge       = errors.New("too large")
	ErrMisdirected    = errors.New("request was meant for another node")
	ErrProtocol       = errors.New("incompatible peer protocol")
	ErrPrecondition   = errors.New("precondition failed")
	ErrNoNumber       = errors.New("not a number")
	ErrUnsupported    = errors.New("unsupported")
	ErrPlain          = errors.New("plain HTTP on a TLS port")
	ErrInternal       = errors.New("internal error")
	ErrStarting       = errors.New("node is starting")
	ErrBadBackup      = errors.New("backup is incomplete or corrupt")
)

// Reasons why a node cannot do now what an operator asks for.
var (
	// ErrLeaving: a drain that is part of leaving cannot be undone.
	ErrLeaving = errors.New("node is leaving")
	// ErrSynced: the node needs no repair.
	ErrSynced = errors.New("node is synced")
	// ErrMaybeAlive: the member to forget does not answer, and has not failed yet.
	ErrMaybeAlive = errors.New("member may be alive")
)

// ErrOverloaded means that a request was not begun, because the node has too much to do. Between
// nodes it counts as a request that was not sent: it had no effect, and the node has not failed.
var ErrOverloaded = fmt.Errorf("overloaded: %w", replication.ErrNotSent)

// errorKind says how one kind of error is answered.
type errorKind struct {
	// matches reports whether an error is of this kind. The first kind that matches counts.
	matches func(error) bool
	// wireName stands for the kind in messages between nodes. The receiver turns it into cause, so
	// that errors.Is gives the same result on both nodes.
	wireName string
	cause    error

	status int
	code   string
	title  string
	// detail is the text for clients if the error brings none. Its own text may hold file paths.
	detail string
}

// kinds is the one table from errors to answers. Package peer reads it in the other direction.
var kinds = []errorKind{
	// If disks kept a write from its quorum, the answer says so rather than that too few took part.
	newKind(replication.ErrDiskFull, "disk-full", 507, "disk-full", "Disk full",
		"This node has no disk space for the write. Free some space or delete keys.").withQuorumRule(isFull),
	newKind(replication.ErrMemoryFull, "memory-full", 507, "memory-full", "Memory full",
		"A member has no memory for new keys. Add memory or delete keys."),
	newKind(replication.ErrReadOnly, "read-only", 503, "not-ready", "Node is read-only",
		"This node had a disk error and rejects writes until it is restarted. Send the request to another member.").withQuorumRule(isReadOnly),
	{
		matches: isType[*replication.QuorumError], wireName: "quorum", cause: ErrInternal,
		status: 503, code: "quorum", title: "Quorum not met",
	},
	{
		matches: isType[*membership.AmbiguousError], wireName: "ambiguous", cause: ErrInternal,
		status: 409, code: "conflict", title: "Ambiguous member name",
	},
	newKind(replication.ErrNotReady, "joining", 503, "not-ready", "Node is joining",
		"This node has not reached its cluster or has not caught up yet. Retry, or use another member. With r=1 and w=1, it serves requests from its local data."),
	newKind(replication.ErrBehind, "behind", 503, "not-ready", "Node is behind",
		"This node is waiting for writes that other members have. Retry, or use another member."),
	newKind(ErrStarting, "starting", 503, "not-ready", "Node is starting", "This node is still loading its data. Retry, or use another member."),
	newKind(replication.ErrClosed, "stopping", 503, "not-ready", "Node is stopping", "This node is shutting down. Use another member."),
	newKind(replication.ErrBadSpan, "bad-span", 400, "bad-parameter", "Bad parameter",
		"prefix and after must be valid key prefixes, and a page must have 1 to 1000 keys."),
	newKind(replication.ErrBadKey, "bad-key", 400, "bad-key", "Bad key", "The key is invalid."),
	newKind(replication.ErrNotFound, "not-found", 404, "not-found", "Not found", "The key does not exist."),
	newKind(replication.ErrDamaged, "damaged", 500, "internal", "Record damaged",
		"The record of this key is corrupt on this node. Read it from another member."),
	newKind(replication.ErrFenced, "fenced", 503, "not-ready", "Key is being written", "Another client is making a conditional write to this key. Retry the request."),
	newKind(replication.ErrTimeless, "timeless", 503, "not-ready", "Cluster time is unknown",
		"This node cannot determine which values have expired. "+
			"Since its machine booted, it has reached no other member, or only a member whose clock differs. "+
			"Retry in a second, and synchronize the clocks if the error persists. Nothing was written."),
	newKind(replication.ErrPullGone, "pull-gone", 410, "not-found", "Pull is gone", "The pull was closed. Start a new pull."),
	newKind(membership.ErrUnknownMember, "unknown-member", 404, "not-found", "No such member",
		"No member has this name or id. GET /-/members lists the members."),
	newKind(membership.ErrMemberAlive, "member-alive", 409, "conflict", "Member is alive",
		"A live member cannot be forgotten. Stop it first."),
	newKind(ErrMaybeAlive, "maybe-alive", 409, "conflict", "Member may be alive",
		"This member is not responding, but has not been marked as failed yet. Retry in a few seconds, when GET /-/members shows it as failed."),
	newKind(membership.ErrLastMember, "last-member", 409, "conflict", "Last member",
		"This is the only member, so no other member can take over its data. Stop the node instead. To start a new cluster, use an empty data directory."),
	newKind(membership.ErrTooFewStay, "too-few-stay", 409, "conflict", "Too few members would remain",
		"Too few of the remaining members are alive for any write to succeed. Start the other members, or forget any that are permanently lost, and then retry."),
	newKind(membership.ErrNotMember, "not-member", 409, "conflict", "Not a member yet",
		"This node is still catching up and is not a member yet, so it cannot leave. Stop it, then forget it by sending DELETE /-/members/NAME to a member."),
	newKind(ErrLeaving, "leaving", 409, "conflict", "Node is leaving", "This node is leaving its cluster. To cancel that, stop the node."),
	newKind(ErrSynced, "synced", 409, "conflict", "Node is synced", "This node has all its data, so there is nothing to repair."),
	newKind(membership.ErrNotSynced, "not-synced", 503, "not-ready", "Member is catching up",
		"This member must catch up before it can take part in membership changes. Retry when GET /-/ready succeeds, or use another member."),
	newKind(membership.ErrNotSpared, "not-spared", 409, "conflict", "Members are behind",
		"The remaining members are still fetching writes that they missed, and could lose some of them without this member. Nothing was changed. "+
			"Retry when GET /-/members shows that no member is behind, or use ?force=1 if the missing writes are permanently lost."),
	newKind(membership.ErrMinority, "minority", 409, "conflict", "No majority of members",
		"A majority of the members must accept this change, but fewer are live. Nothing was changed. "+
			"Retry when more members are alive, or use ?force=1 if they will never return."),
	newKind(membership.ErrNoMajority, "no-majority", 409, "conflict", "No majority of members",
		"A majority of the members did not accept this change in time, but it may still take effect. "+
			"Retry when more members are alive, or use ?force=1 if they will never return."),
	newKind(membership.ErrRemoved, "removed", 410, "removed", "Node was removed",
		"The requesting node was removed from this cluster and can rejoin only with a new id."),
	newKind(membership.ErrOtherCluster, "other-cluster", 421, "misdirected", "Wrong cluster", "This node belongs to another cluster."),
	newKind(membership.ErrDuplicateID, "twin", 409, "conflict", "Node id is taken", "Another live process has the same node id."),

	newKind(ErrBadParameter, "bad-parameter", 400, "bad-parameter", "Bad parameter", ""),
	newKind(ErrBadBackup, "bad-backup", 400, "bad-backup", "Invalid backup", ""),
	newKind(ErrBadHeader, "bad-header", 400, "bad-header", "Bad header", ""),
	newKind(ErrBadMessage, "bad-message", 400, "bad-message", "Bad message between nodes", ""),
	newKind(ErrProtocol, "protocol", 400, "bad-header", "Incompatible peer protocol", ""),
	newKind(ErrNoResource, "no-resource", 404, "not-found", "Not found", ""),
	newKind(ErrUnauthorized, "unauthorized", 401, "unauthorized", "Unauthorized", ""),
	newKind(ErrHost, "host", 421, "misdirected", "Host not allowed", ""),
	newKind(ErrForbidden, "forbidden", 403, "forbidden", "Forbidden", ""),
	newKind(ErrQuota, "quota", 507, "quota-exceeded", "Quota exceeded", ""),
	newKind(ErrMethod, "method", 405, "method-not-allowed", "Method not allowed", ""),
	newKind(ErrTimeout, "timeout", 408, "timeout", "Timeout", ""),
	newKind(errLengthRequired, "length-required", 411, "length-required", "Length required", ""),
	newKind(ErrPlain, "plain", 400, "bad-header", "Plain HTTP", "Client sent an HTTP request to an HTTPS server."),
	newKind(ErrTooLarge, "too-large", 413, "too-large", "Too large", ""),
	newKind(ErrMisdirected, "misdirected", 421, "misdirected", "Misdirected", ""),
	newKind(ErrOverloaded, "overloaded", 503, "overloaded", "Node is overloaded",
		"This node is overloaded and did not execute the request. Retry later or on another member."),
	newKind(ErrPrecondition, "precondition", 412, "precondition-failed", "Precondition failed", ""),
	newKind(ErrNoNumber, "no-number", 409, "conflict", "Not a number", ""),
	newKind(ErrUnsupported, "unsupported", 501, "unsupported", "Unsupported", ""),
	newKind(context.Canceled, "canceled", 408, "timeout", "Request canceled", "The request was canceled before it completed. Retry it."),
	newKind(context.DeadlineExceeded, "deadline", 503, "not-ready", "Request timed out", "The request timed out on the node. Retry it."),
}

// internal is the kind of all errors that no row of kinds matches.
var internal = newKind(ErrInternal, "internal", 500, "internal", "Internal error",
	"An internal error occurred. For details, search the node's log for this request id.")

func newKind(cause error, wireName string, status int, code, title, detail string) errorKind {
	matches := func(err error) bool { return errors.Is(err, cause) }
	return errorKind{matches: matches, wireName: wireName, cause: cause, status: status, code: code, title: title, detail: detail}
}

func isType[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// withQuorumRule returns k with a rule that alone decides which quorum errors are of this kind.
func (k errorKind) withQuorumRule(matches func(*replication.QuorumError) bool) errorKind {
	others := k.matches
	k.matches = func(err error) bool {
		if e, ok := errors.AsType[*replication.QuorumError](err); ok {
			return matches(e)
		}
		return others(err)
	}
	return k
}

// kindOf returns the kind of err, which is not nil.
func kindOf(err error) errorKind {
	for _, k := range kinds {
		if k.matches(err) {
			return k
		}
	}
	return internal
}

// Status returns the HTTP status of the answer for err.
func Status(err error) int { return kindOf(err).status }

// WireName returns the name of err's kind in messages between nodes, see ErrorByWireName.
func WireName(err error) string { return kindOf(err).wireName }

// ErrorByWireName returns the error for a kind that another node has named; ErrInternal if this
// release does not know the kind.
func ErrorByWireName(name string) error {
	for _, k := range kinds {
		if k.wireName == name {
			return k.cause
		}
	}
	return ErrInternal
}
