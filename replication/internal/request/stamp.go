package request

import (
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/version"
)

// StampFunc returns the version of a write, or zero and an error. newest is the highest timestamp that
// a probe found for the key. The function runs on another goroutine than the request and must not block.
type StampFunc func(newest version.Timestamp) (version.Version, error)

// Stamp passes the version of a write from its probe to its request. It is safe for concurrent use.
type Stamp struct {
	assign   StampFunc
	deadline time.Time // of the request

	mu      sync.Mutex   // guards the fields below
	probe   *probeResult // nil until the probe has ended
	version version.Version
	err     error // returned by assign
}

// probeResult is the outcome of a probe, which the writes of its batch share. It is immutable.
type probeResult struct {
	confirmed, maySend bool
	ended              time.Time
	unanswered         []string // ids of the replicas that have not replied
}

// Version returns the version of the write, or zero if it has not been sent. confirmed reports
// whether a majority replied to the probe, in which case the version is above every write of the
// key that had completed when this one started. The error is that of the StampFunc.
func (s *Stamp) Version() (v version.Version, confirmed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.version, s.probe != nil && s.probe.confirmed, s.err
}

// set records the result of the probe and returns the version, or zero if the write must not be sent.
func (s *Stamp) set(newest version.Timestamp, probe *probeResult) version.Version {
	var v version.Version
	var err error
	if probe.maySend && probe.ended.Before(s.deadline) {
		v, err = s.assign(newest)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.probe = probe
	s.version = v
	s.err = err
	return v
}

// isProbing reports whether the request still waits for its probe, which has its own timeouts. Once
// the probe has finished, isProbing restarts the silence timeout of the replicas, because their
// calls have only just been sent. A replica that did not reply to the probe gets no extra time.
func (r *Request) isProbing() bool {
	if r.stamp == nil {
		return false
	}
	r.stamp.mu.Lock()
	probe := r.stamp.probe
	isSent := !r.stamp.version.IsZero()
	r.stamp.mu.Unlock()
	if !isSent {
		return true // the replies to a write that is not sent are about to arrive
	}
	for i := range r.Votes {
		vote := &r.Votes[i]
		awaitsWrite := vote.State == quorum.Pending && !slices.Contains(probe.unanswered, vote.ID)
		if awaitsWrite && vote.sent.Before(probe.ended) {
			vote.sent = probe.ended
		}
	}
	r.stamp = nil
	return false
}
