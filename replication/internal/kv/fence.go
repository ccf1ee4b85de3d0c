package kv

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/protocol7/snakes/replication/version"
)

// FenceTime is how long a promise is kept at least. After that, no older record is under way any
// more: requests end within StragglerTimeout, which leaves a margin for clocks that differ.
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

// IsForAllKeys reports whether the rejection comes from a promise for all keys, which a store makes in
// place of promises that it no longer has individually. Such a promise has a time but no dot.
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

// PromiseRequest is the Prepare message of Paxos: a coordinator asks a replica for the promise to
// accept no record of a key below a version. Between nodes it is called a fence, and in errors the
// promise is.
type PromiseRequest struct {
	Key     string
	Version version.Version
	// Queues: the coordinator asks again until it gets the promise, and keeps its place in the queue.
	Queues bool
	// Releases asks for nothing, and ends the coordinator's turn: a majority has the record for which
	// this was promised, or none follows.
	Releases bool
}
