package repair

import (
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// A record is lost if this node has seen its dot but has neither the record nor a newer one of its
// key. The store detects that as corruption, or a digest mismatch reveals it. The Syncer repairs a
// lost record with an ordinary pull, by omitting its dot from the seen set that it sends.

const (
	// minLostPause and maxLostPause bound the backoff after a pull that replaced no lost record.
	// They are longer than for other pulls, so that a record that no node has does not delay the
	// pulls of missed writes.
	minLostPause = 5 * time.Second
	maxLostPause = 10 * time.Minute
)

// updateDamage updates the count of corrupt records. If the count has increased, it resets the
// backoff so that they are pulled immediately. The caller holds s.mu.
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

// mayReplaceLost reports whether the next pull from p should also request lost records. The caller
// holds s.mu.
func (s *Syncer) mayReplaceLost(p *peer) bool {
	return (s.damaged > 0 || p.mismatch.needsPull()) && !time.Now().Before(p.repair.nextAt)
}

// recordReplaced records the result of a pull from p that requested lost records. The caller holds
// s.mu.
func (s *Syncer) recordReplaced(p *peer, err error) {
	if err == nil && p.mismatch.isConfirmed {
		p.mismatch.isPulled = true
		p.mismatch.seenHash = 0
	}
	before := s.damaged
	s.updateDamage()
	if s.damaged < before {
		s.stats.Repaired += uint64(before - s.damaged)
		return
	}
	p.repair.delay(minLostPause, maxLostPause)
}

// seenForPull returns the seen set to send when opening a pull from peer id, and whether the pull
// requests lost records. If it does, the set omits the dots of the corrupt records. If the key of a
// corrupt record is unknown, or the digests differ, the lost dots are unknown too. The set then
// contains only the dots of the intact local records, which requires a scan of all keys.
//
// For a corrupt file with an unknown key, the store would accept any record, even one that is older
// than the lost one. Such records are therefore requested only from a peer that has seen everything
// that this node had seen when it detected the corruption.
func (s *Syncer) seenForPull(id string) (local *seen.Set, replacesLost bool) {
	isSynced := s.Synced()
	s.mu.Lock()
	p := s.peer(id)
	replacesLost = isSynced && s.mayReplaceLost(p)
	comparesAll := p.mismatch.isConfirmed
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

// withoutCollected removes the records whose dots this node has seen but whose keys have no record
// here. Such a key may well have been deleted and its tombstone collected. In that case the peer is
// wrong, and copying its record would resurrect the key on all nodes.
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
	if len(unexplained) > 0 && s.peer(id).repair.failures == 0 { // report once; retries find the same records
		s.stats.Unexplained += uint64(len(unexplained))
		s.cfg.Logger.Warn(
			"another node has records that are missing here with no sign of corruption; they are not copied",
			"node", id, "number", len(unexplained), "key", unexplained[0].Key, "version", unexplained[0].Version)
	}
	return records
}
