package kv

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// ErrUnknownRequest is wrapped by the errors of Peers for a request that the other node does not
// know, because it runs an older release.
var ErrUnknownRequest = errors.New("node does not support this request")

// Reported is what one node has reported to others as seen.
type Reported struct {
	ID   string
	Life uint64    // of its data, the highest that it reported
	Seen *seen.Set // in that life; must not be changed
}

// Peers carries requests to other nodes. Safe for concurrent use.
//
// The methods that begin a call do not wait. When the call has ended, answer is called once, by any
// goroutine, possibly before the method returns; it must not block. A call may be queued behind
// others to the same node. If it is never sent, the error wraps ErrNotSent and says nothing about
// the node; once the node may have carried it out, no error wraps that. Methods that take a context
// wait, until it ends at the latest.
//
// By the time a call has ended, Members.View contains all that the answering node knows of the
// roster, and the local clock has observed the timestamps in the answer. So a coordinator that
// reads the View after each answer cannot miss that a majority has moved on to another roster.
//
// An error means that there was no answer, or that it made no sense.
type Peers interface {
	// BeginWrite sends records to node id, which must not be changed any more. The answer is the
	// outcomes of Store.Apply there. The call ends at the given time, or a little later, and nothing
	// of it is sent after that.
	BeginWrite(id string, records []Record, until time.Time, answer func([]Outcome, error)) Call
	// BeginLookup asks node id for the metadata of key. ErrNotFound and ErrDamaged are those of its
	// store. An error that wraps ErrNotReady: the node is not synced.
	BeginLookup(id, key string, answer func(Meta, error)) Call
	// BeginLookupAll is BeginLookup for several keys, which must not be modified afterwards. The answer
	// has an outcome for each key.
	BeginLookupAll(id string, keys []string, answer func([]Outcome, error)) Call
	// BeginFetch asks node id for the record of key. Errors as for BeginLookup.
	BeginFetch(id, key string, answer func(Record, error)) Call
	// BeginPromise asks node id for a promise, and for the metadata of its current record, zero if it
	// has none. Errors are those of Replica.HandlePromise.
	BeginPromise(id string, f PromiseRequest, answer func(Meta, error)) Call
	// Silent reports whether node id is to blame for a call that was begun at the given time and has
	// no answer. It is if it has answered no call of that kind since; otherwise the call is just
	// queued behind others. Silent does not block.
	Silent(id string, since time.Time) bool
	// OpenPull sends node id what this node has seen, and returns what node id offers. mine is not
	// changed. Before node id reads its keys, it knows all that this node knew of the roster, and has
	// saved that this node exists. An error that wraps ErrNotReady: the node is not synced.
	OpenPull(ctx context.Context, id string, mine *seen.Set) (Pull, error)
	// NextPage returns the records of a pull from number from on, 0 for the first page, as many as fit
	// into a page. ErrPullGone: the node has restarted or has closed the pull, and another one must be
	// opened.
	NextPage(ctx context.Context, id string, pull, from uint64) (Page, error)
	// Exchange sends node id the status of this node, and returns that of node id.
	Exchange(ctx context.Context, id string, mine Status) (Status, error)
	// Reported returns what other nodes have reported to node id, see Memory.Reported. An error that
	// wraps ErrUnknownRequest: the node runs a release without this request.
	Reported(ctx context.Context, id string) ([]Reported, error)
	// Range returns Store.Range of node id. Errors as for BeginLookup.
	Range(ctx context.Context, id string, span Span) (Stretch, error)
}

// Call is a call to another node that was begun. Safe for concurrent use.
type Call interface {
	// Leave cancels the call if it has not ended: its answer is an error that wraps why. If it was not
	// sent yet, the error wraps ErrNotSent as well. Otherwise the request may still arrive.
	Leave(why error)
}

// Status is what two nodes report of themselves in an exchange.
type Status struct {
	// Origin is the number the node's process drew at its start.
	Origin uint64
	// Clock is the highest timestamp the node issued or observed.
	Clock version.Timestamp
	// Wall is a clock of the node: in an answer the time by which its values expire, in a request its
	// wall clock. The two are equal unless the wall clock was set while nodes ran. Nodes of commit
	// 9b1b01d have only the wall clock, and do not read that of a request.
	Wall time.Time
	// Keys is the number of live keys.
	Keys uint64
	// Tombstones is the number of deleted keys whose tombstones the node still has.
	Tombstones uint64
	// SeenHash is the checksum of the node's seen set, Digest the digest of its store soon after:
	// of the same moment if the set did not change meanwhile.
	SeenHash uint64
	Digest   uint64
	// Seen is the node's seen set, which must not be changed, or nil if the other side's hash is
	// the same.
	Seen *seen.Set
	// Pulled and Offered are how far the pull under way of a node that is not synced has got, in keys;
	// 0 if there is none.
	Pulled, Offered uint64

	// Recall, in a request, asks for Recalled in the answer: all that the asking node ever reported to
	// the answering one as seen. It is not nil then, and must not be changed.
	Recall   bool
	Recalled *seen.Set
	// Life is how often the node has given up its data and started again without any. What it reported
	// in an earlier life is void. RecalledLife, with Recalled, is the highest life that the asking
	// node ever reported to the answering one.
	Life, RecalledLife uint64
}

// Pull is what one node offers to another that lacks it.
type Pull struct {
	// ID names the pull at the node that offers it, until it has been idle for some time.
	ID uint64
	// Seen is the offering node's seen set when the pull was opened. Once the last page is
	// durable here and no page was incomplete, this node has seen all of it, too.
	Seen *seen.Set
	// Collected is the offering node's Memory.Collected when the keys were listed; nil means none. The
	// asking node gets no tombstones for these dots, so it cannot pass them on either.
	Collected *seen.Set
	// Keys is how many keys are offered.
	Keys uint64
}

// Page is a part of a pull.
type Page struct {
	// Records are the current records of the next keys, which may be newer than the pull. There
	// may be none if those keys' records could not be read.
	Records []Record
	// Next is the number to ask for next, 0 after the last page.
	Next uint64
	// Incomplete: a record could not be read. The other records can be applied, but the pull's seen
	// set must not be taken over.
	Incomplete bool
}

// Await begins a call and waits for its result. If ctx ends before, the error wraps that of ctx.
func Await[A any](ctx context.Context, begin func(answer func(A, error)) Call) (A, error) {
	type result struct {
		answer A
		err    error
	}
	if err := ctx.Err(); err != nil {
		var none A
		return none, fmt.Errorf("%w: %w", ErrNotSent, err)
	}
	results := make(chan result, 1)
	call := begin(func(answer A, err error) { results <- result{answer, err} })
	select {
	case r := <-results:
		return r.answer, r.err
	case <-ctx.Done():
		call.Leave(ctx.Err())
		r := <-results
		return r.answer, r.err
	}
}
