package kv

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/protocol7/snakes/replication/version"
)

// FenceTime is the minimum time for which a store keeps a promise. After that, no older record is
// in flight: requests finish within DefaultStragglerTimeout, and the remainder allows for clock
// skew.
const FenceTime = time.Minute

// ErrFenced is wrapped by Store errors for a record or promise whose version is below an existing
// promise that covers its key.
var ErrFenced = errors.New("below a fence")

// FencedError is a Paxos acceptor's rejection. A record or promise must have a version above
// Highest to be accepted. FencedError wraps ErrFenced.
type FencedError struct{ Highest version.Version }

// Error implements error. The text is part of the wire protocol and must not change; see
// ParseFenced.
func (e *FencedError) Error() string { return fmt.Sprintf("%v: %v", ErrFenced, e.Highest) }

// IsForAllKeys reports whether the rejection comes from a promise for all keys, which replaces
// individual promises that a store no longer has. Such a promise has a time but no dot.
func (e *FencedError) IsForAllKeys() bool {
	return e.Highest.Wall != 0 && e.Highest.Dot == version.Dot{}
}

// ParseFenced parses the text returned by FencedError.Error. For any other text, Highest is zero.
func ParseFenced(text string) *FencedError {
	_, last, _ := strings.Cut(text, ErrFenced.Error()+": ")
	highest, _ := version.Parse(last)
	return &FencedError{Highest: highest}
}

// Unwrap returns ErrFenced.
func (e *FencedError) Unwrap() error { return ErrFenced }

// PromiseRequest is the Prepare message of Paxos. A coordinator asks a replica to promise that it
// will accept no record of Key below Version. The peer protocol and error messages call a promise a
// fence.
type PromiseRequest struct {
	Key     string
	Version version.Version
	// Queues is true if the coordinator retries until it gets the promise. The replica then keeps
	// the coordinator's place in the queue for the key's lease.
	Queues bool
	// Releases is true if the message requests no promise and instead releases the coordinator's
	// lease, because a majority has the promised record or no record will follow.
	Releases bool
	// IsRepair is true if the coordinator will only rewrite the current record, for a read. A full
	// disk grants such a promise for longer than others.
	IsRepair bool
}
