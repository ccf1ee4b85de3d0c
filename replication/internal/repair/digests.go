package repair

import (
	"fmt"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
)

// mismatchAfter is how long the digest of a peer must have differed before this node acts on it. A
// node that finds a damaged record replaces that sooner.
const mismatchAfter = 10 * time.Second

// mismatch says that a peer has another digest although it has seen the same writes. The zero
// mismatch says that it has not.
type mismatch struct {
	seenHash uint64    // of what both had seen at the last exchange, if the digests differed then
	since    time.Time // when two exchanges in a row had shown it first
	isFound  bool      // it has lasted for mismatchAfter, and is counted and logged
	// isPulled: a pull has compared all records since the digests were last seen to differ. Under
	// load it may take long until two exchanges show whether that has helped.
	isPulled bool
	// pullsInVain is how often the digests still differed after such a pull, with no damage here.
	pullsInVain int
}

// needsPull reports whether the digests are known to differ.
func (m *mismatch) needsPull() bool { return m.isFound && !m.isPulled }

// compareDigests takes what this node and a peer reported of themselves in one exchange.
//
// Seen set and digest are not read at the same instant, so a write in between makes equal digests
// differ. Between two exchanges in a row with the same seen sets there was no write.
func (s *Syncer) compareDigests(id string, local, remote kv.Status) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peer(id)
	m := &p.mismatch
	switch {
	case local.SeenHash != remote.SeenHash:
		m.seenHash = 0
	case local.Digest == remote.Digest:
		if m.isFound {
			p.repair = retry{}
			s.cfg.Logger.Info("digest matches the other node again", "node", id)
		}
		*m = mismatch{}
	case m.seenHash != local.SeenHash:
		m.seenHash = local.SeenHash
	case m.isPulled:
		if m.isPulled = false; s.damaged == 0 {
			m.pullsInVain++
		}
	case m.since.IsZero():
		m.since = time.Now()
	case !m.isFound && time.Since(m.since) >= mismatchAfter:
		m.isFound = true
		s.stats.Mismatches++
		s.cfg.Logger.Warn("digest differs from a node that has seen the same writes", "node", id,
			"digest", fmt.Sprintf("%016x", local.Digest), "other", fmt.Sprintf("%016x", remote.Digest))
	}
}

// Differs reports whether most members have other records than this node although they have seen
// the same writes, and two pulls from each have not changed that. Only a bug or a wrong disk can
// cause it, and a node that gives up its data and fetches all of it ends it.
func (s *Syncer) Differs() bool {
	view := s.cfg.Members.View()
	s.mu.Lock()
	defer s.mu.Unlock()
	return view.HasMajority(func(i int) bool {
		p := s.byID[view.Members[i].ID]
		return p != nil && p.mismatch.pullsInVain > 1
	})
}
