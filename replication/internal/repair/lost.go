package repair

import (
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// A record is lost if this node has seen its dot and has neither the record nor a newer one of its
// key: it is damaged, or digests show that one of two nodes is wrong. It is pulled like one that is
// missing, because this node leaves its dot out of the seen set with which it asks for the pull.

const (
	// minLostPause and maxLostPause bound the pause after a pull that brought no lost record back. They
	// are longer than those of other pulls, so that a record that no node has does not keep this one
	// from what it missed.
	minLostPause = 5 * time.Second
	maxLostPause = 10 * time.Minute
)

// updateDamage has lost records pulled at once if more are damaged than before. The caller holds
// s.mu.
func (s *Syncer) updateDamage() {
	damaged, _ := s.cfg.Store.Damaged()
	if damaged > s.damaged {
		s.seenAtDamage = s.cfg.Replica.Seen()
		for _, p := range s.byID {
			p.repair = retry{}
		}
	}
	s.damaged = damaged
}

// mayReplaceLost reports whether a pull from p is to bring lost records, too. The caller holds s.mu.
func (s *Syncer) mayReplaceLost(p *peer) bool {
	return (s.damaged > 0 || p.mismatch.needsPull()) && !time.Now().Before(p.repair.nextAt)
}

// recordReplaced records the end of a pull from p that was to bring lost records. The caller holds
// s.mu.
func (s *Syncer) recordReplaced(p *peer, err error) {
	if err == nil && p.mismatch.isFound {
		p.mismatch.isPulled = true
		p.mismatch.seenHash = 0
	}
	before := s.damaged
	if s.updateDamage(); s.damaged < before {
		s.stats.Mended += uint64(before - s.damaged)
		return
	}
	p.repair.delay(minLostPause, maxLostPause)
}

// seenForPull returns what to report as seen to the peer that is pulled from, and whether the pull is
// to bring lost records: then their dots are left out. Those of damaged records are known. If a key
// is not, or the digest of the peer differs, only those dots are left that have a record here. To
// find these takes a look at all keys.
//
// The store takes any record for a file whose key is unknown, also an older one than it had. So
// only a peer is asked for it that has seen all that this node had seen when it found the damage.
func (s *Syncer) seenForPull(id string) (local *seen.Set, replacesLost bool) {
	isSynced := s.Synced()
	s.mu.Lock()
	p := s.peer(id)
	replacesLost, comparesAll := isSynced && s.mayReplaceLost(p), p.mismatch.isFound
	hasSeenAll := p.seen != nil && s.seenAtDamage != nil && s.seenAtDamage.Missing(p.seen) == 0
	s.mu.Unlock()
	if !replacesLost {
		return s.cfg.Replica.Seen(), false
	}
	var lost, held []version.Dot
	_, damaged := s.cfg.Store.Damaged()
	for key, meta := range damaged {
		lost = append(lost, meta.Version.Dot)
		if key == "" {
			comparesAll = hasSeenAll
		}
	}
	if !comparesAll {
		return s.cfg.Replica.Seen().Without(seen.Of(lost...)), true
	}
	for _, meta := range s.cfg.Store.Scan("") {
		held = append(held, meta.Version.Dot)
	}
	return seen.Of(held...), true
}

// withoutCollected returns the records of a page without those that this node has seen and has no
// trace of. As likely as not their keys were deleted and the tombstones collected here. Then the peer
// is wrong, and a copy would bring the keys back on all nodes.
func (s *Syncer) withoutCollected(id string, records []kv.Record) []kv.Record {
	local := s.cfg.Replica.Seen()
	var unexplained []kv.Record
	records = slices.DeleteFunc(records, func(r kv.Record) bool {
		if !local.Has(r.Version.Dot) {
			return false
		}
		_, err := s.cfg.Store.Lookup(r.Key)
		isAbsent := errors.Is(err, kv.ErrNotFound)
		if isAbsent && !r.Deleted {
			unexplained = append(unexplained, r)
		}
		return isAbsent
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(unexplained) > 0 && s.peer(id).repair.failures == 0 { // the next pulls find the same ones
		s.stats.Unexplained += uint64(len(unexplained))
		s.cfg.Logger.Warn("another node has records that are missing here with no sign of corruption; they are not copied",
			"node", id, "number", len(unexplained), "key", unexplained[0].Key, "version", unexplained[0].Version)
	}
	return records
}
