package repair

import (
	"fmt"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/seen"
)

// mismatchAfter is how long a peer's digest must differ before this node acts on it. A node that
// finds a corrupt record replaces it sooner than that.
const mismatchAfter = 10 * time.Second

// mismatch tracks a peer that has the same seen set as this node but a different digest. That means
// that one of the two stores has lost or changed a record. The zero mismatch means that no
// difference is known.
type mismatch struct {
	seenHash    uint64    // the common seen hash of the last exchange, if the digests differed
	since       time.Time // when two consecutive exchanges first showed the mismatch
	isConfirmed bool      // whether it has lasted for mismatchAfter, and was counted and logged
	// isPulled is true if a pull has compared all records since the digests last differed. Under
	// load, it can take a long time until two exchanges show whether the pull has helped.
	isPulled bool
	// futilePulls counts the pulls after which the digests still differed, although no local record
	// was corrupt.
	futilePulls int
}

// needsPull reports whether the mismatch is confirmed and no pull has tried to repair it since.
func (m *mismatch) needsPull() bool { return m.isConfirmed && !m.isPulled }

// compareDigests compares the status of this node and a peer from one exchange.
//
// A node does not read its seen set and its digest atomically, so a concurrent write can make the
// digests differ. A mismatch therefore counts only if two consecutive exchanges have the same seen
// sets, which proves that there was no write between them.
func (s *Syncer) compareDigests(id string, local, remote kv.Status) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peer(id)
	m := &p.mismatch
	switch {
	case local.SeenHash != remote.SeenHash:
		m.seenHash = 0
	case local.Digest == remote.Digest:
		if m.isConfirmed {
			p.repair = retry{}
			s.cfg.Logger.Info("digest matches the other node again", "node", id)
		}
		*m = mismatch{}
		if remote.Seen != nil && s.unverified.Missing(remote.Seen) == 0 {
			p.matchedOrigin = remote.Origin
		}
	case m.seenHash != local.SeenHash:
		m.seenHash = local.SeenHash
	case m.isPulled:
		m.isPulled = false
		if s.damaged == 0 {
			m.futilePulls++
		}
	case m.since.IsZero():
		m.since = time.Now()
		p.matchedOrigin = 0
	case !m.isConfirmed && time.Since(m.since) >= mismatchAfter:
		m.isConfirmed = true
		s.stats.Mismatches++
		s.cfg.Logger.Warn("digest differs from a node that has seen the same writes", "node", id,
			"digest", fmt.Sprintf("%016x", local.Digest), "other", fmt.Sprintf("%016x", remote.Digest))
	}
}

// HasDiverged reports whether this node's records differ from those of a majority with the same
// seen set, even after two pulls from each of those members. Only a bug or a faulty disk can cause
// that. The remedy is to discard this node's data and pull everything again.
func (s *Syncer) HasDiverged() bool {
	view := s.cfg.Members.View()
	s.mu.Lock()
	defer s.mu.Unlock()
	return view.HasMajority(func(i int) bool {
		p := s.byID[view.Members[i].ID]
		return p != nil && p.mismatch.futilePulls > 1
	})
}

// HasMatchedMajority reports whether this process has had the same records as each member of a majority.
//
// A store detects a missing or outdated file by its index. However, that index may once have been rebuilt from such
// files, which only the digests reveal.
func (s *Syncer) HasMatchedMajority() bool {
	view := s.cfg.Members.View()
	s.mu.Lock()
	defer s.mu.Unlock()
	return view.HasMajority(func(i int) bool {
		p := s.byID[view.Members[i].ID]
		return i == view.SelfIndex || p != nil && p.matchedOrigin != 0
	})
}

// noteMerge is called before the seen set of peer id is merged. This node inherits any loss of the peer with the
// writes that it has not received itself, so earlier matches count only if the peer has one too.
func (s *Syncer) noteMerge(id string, theirs *seen.Set) {
	if theirs.Missing(s.cfg.Replica.Seen()) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.peer(id); p.matchedOrigin != 0 && p.matchedOrigin == p.status.Origin {
		return
	}
	s.unverified.Union(theirs)
	for _, p := range s.byID {
		p.matchedOrigin = 0
	}
}
