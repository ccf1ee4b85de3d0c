package history

import (
	"cmp"
	"fmt"
	"slices"
)

// Anomaly is the kind of a [Violation]. Tests use it to verify that a bug is detected for the right
// reason.
type Anomaly string

// Anomalies in the data. A correct cluster never shows them, however slow its machines are.
const (
	// InvalidResponse is a response that is malformed, or that contains a corrupt value.
	InvalidResponse Anomaly = "invalid response"
	// PhantomValue is a value that no client wrote, or whose write was rejected.
	PhantomValue Anomaly = "phantom value"
	// AmbiguousVersion is a version with two values, or a value with too many versions.
	AmbiguousVersion Anomaly = "ambiguous version"
	// StaleRead is a read that misses a write which was acknowledged before the read started.
	StaleRead Anomaly = "stale read"
	// NonMonotonicRead is a read that returns an older state than an earlier read.
	NonMonotonicRead Anomaly = "non-monotonic read"
	// LostWrite is an acknowledged write or increment that is missing from the stored data.
	LostWrite Anomaly = "lost write"
	// RevivedKey is a value that reappears after an acknowledged delete.
	RevivedKey Anomaly = "revived key"
	// AppliedTwice is a history that is correct only if a write took effect twice.
	AppliedTwice Anomaly = "applied twice"
	// NotLinearizable is a history of one key that has no valid sequential order.
	NotLinearizable Anomaly = "not linearizable"
	// NotSerializable is a history of transactions that has no valid sequential order.
	NotSerializable Anomaly = "not serializable"
	// WrongTotal is a sum of balances that transfers have changed.
	WrongTotal Anomaly = "wrong total"
	// BrokenLock is a lock that had two holders, was lost early, or reused a fencing token.
	BrokenLock Anomaly = "broken lock"
	// RepeatedMessage is a published message that a subscriber received twice or out of order.
	RepeatedMessage Anomaly = "repeated message"
	// LostMessage is a published message that a subscriber missed without being disconnected.
	LostMessage Anomaly = "lost message"
	// BrokenRename is a race of renames that has no single winner, or whose losers changed a key.
	BrokenRename Anomaly = "broken rename"
	// EarlyExpiry is a key that was missing although it had been renewed in time.
	EarlyExpiry Anomaly = "early expiry"
	// FalseEvent is the keyspace notification expired for such a key.
	FalseEvent Anomaly = "false event"
	// LostEvent is a keyspace notification that a subscriber missed without being disconnected.
	LostEvent Anomaly = "lost event"
)

// Anomalies in availability and convergence, which are judged by timeouts.
const (
	// FailedRequest is a request that was rejected or timed out although a majority was available.
	// An overloaded machine can cause it.
	FailedRequest Anomaly = "failed request"
	// DefaultLevelOutage is a failed request that is part of an [Outage].
	DefaultLevelOutage Anomaly = "default level outage"
	// DivergedReplicas means that the members store different data long after all became available.
	DivergedReplicas Anomaly = "diverged replicas"
	// BrokenWatch is a watch that failed, missed a change, or reported changes out of order.
	BrokenWatch Anomaly = "broken watch"
)

// Violation is an observation that contradicts the cluster's guarantees.
type Violation struct {
	Anomaly Anomaly
	// Message describes the observation for a person, and may have several lines.
	Message string
}

// Violationf returns a violation with a message that is formatted as by fmt.Sprintf.
func Violationf(anomaly Anomaly, format string, args ...any) Violation {
	return Violation{Anomaly: anomaly, Message: fmt.Sprintf(format, args...)}
}

// String returns the message.
func (v Violation) String() string { return v.Message }

// MarshalText returns the message, because the JSON output of 'snakes check' lists violations as
// strings.
func (v Violation) MarshalText() ([]byte, error) { return []byte(v.Message), nil }

// Sort sorts violations by their messages.
func Sort(violations []Violation) {
	slices.SortFunc(violations, func(a, b Violation) int { return cmp.Compare(a.Message, b.Message) })
}
