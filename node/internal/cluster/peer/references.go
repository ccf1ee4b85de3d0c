package peer

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// opRefer is like opRenew, but also omits the values that the peer has in the head of a database. A value
// arrives in one head, and the following heads and its write-back refer to it.
var opRefer = newMessage("refer", codeReferringRecords, maxPeerBody, codeOutcomes, maxState)

const (
	// minReferredBytes is the size of the smallest value that a reference replaces.
	minReferredBytes = 256
	// minOmittedBytes is the least that references must save in a batch, for which the peer has to parse its head.
	minOmittedBytes = 900
	// referenceBackoff is how long a peer gets small values whole once it lacks values repeatedly. A peer that is
	// behind would otherwise need a second round trip for every batch, and stay behind.
	referenceBackoff = 250 * time.Millisecond
	// Rebuilding and verifying a record takes more CPU time than sending it over a fast link. To keep the peak
	// throughput, small values are sent whole while the records of a link exceed referenceRate bytes per second,
	// averaged over referenceBurst. Each record counts recordCost bytes more than its size.
	referenceRate  = 12e6
	referenceBurst = 50 * time.Millisecond
	recordCost     = 2000
	// minReference is the smallest encoded size of a reference.
	minReference = 1 + 1 + 8
)

// reference stands for the value of one write. It never stands for equal bytes of another write, so the size of a
// message reveals nothing about the content of values.
type reference struct {
	gap  int // the number of bytes that were sent since the previous reference
	size int
	id   uint64 // see valueID
}

// valueID identifies a write. A collision only makes the checksum fail.
func valueID(key []byte, stamp int64) uint64 { return xxhash.Sum64(key) ^ uint64(stamp) }

// addReferences adds a reference for each value that the peer should have, and that has at least minSize bytes.
func (r *compactRecord) addReferences(minSize int) {
	whole := r.record.Value
	switch {
	case len(whole) < minSize:
	case r.record.Version.IsWriteBack():
		r.references = []reference{{size: len(whole), id: valueID([]byte(r.record.Key), r.record.Version.Wall)}}
	case replication.IsHeadKey(r.record.Key):
		end := 0
		hasEntry := false
		for v := range head.ValuesIn(whole) {
			isLineage := len(v.Key) == 0
			if isLineage && len(whole) >= replication.LargeMessage {
				continue // a peer that has skipped one head would need the large values again
			}
			if v.IsRepeated && v.End-v.Start >= minSize {
				r.references = append(r.references, reference{v.Start - end, v.End - v.Start, valueID(v.Key, v.Stamp)})
				end = v.End
				hasEntry = !isLineage
			}
		}
		if !hasEntry {
			r.references = nil
		}
	}
}

// omitReferred removes the values that have references.
func (r *compactRecord) omitReferred() {
	if len(r.references) == 0 {
		return
	}
	whole := r.record.Value
	r.checksum = xxhash.Sum64(whole)
	rest := make([]byte, 0, int64(len(whole))-r.referredBytes())
	for _, ref := range r.references {
		rest = append(rest, whole[:ref.gap]...)
		whole = whole[ref.gap+ref.size:]
	}
	r.record.Value = append(rest, whole...)
}

func (r *compactRecord) referredBytes() (size int64) {
	for _, ref := range r.references {
		size += int64(ref.size)
	}
	return size
}

// referenceBudget decides which batches of a link get references to small values. It is safe for concurrent use.
type referenceBudget struct {
	mu                    sync.Mutex // guards the fields below
	missedAt, backedOffAt time.Time  // see referenceBackoff
	spentUntil            time.Time  // see referenceRate
}

// allows accounts for a batch of the given size. A link that is the bottleneck has no rate limit.
func (b *referenceBudget) allows(size int, isLinkFull bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	debt := max(0, b.spentUntil.Sub(now))
	b.spentUntil = now.Add(min(debt+time.Duration(size)*time.Second/referenceRate, 4*referenceBurst))
	return now.Sub(b.backedOffAt) >= referenceBackoff && (debt <= referenceBurst || isLinkFull)
}

func (b *referenceBudget) noteMiss() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.missedAt) < 2*referenceBackoff {
		b.backedOffAt = time.Now()
	}
	b.missedAt = time.Now()
}

// minReferred returns the size of the smallest value of a batch for node id that gets a reference.
func (p *Client) minReferred(l *link, id string, batch []writeCall) int {
	size := 0
	for _, call := range batch {
		for i := range call.records {
			if r := &call.records[i]; mayRefer(r, minReferredBytes) {
				size += len(r.Value) + recordCost
			}
		}
	}
	switch {
	case size == 0:
		return math.MaxInt
	case l.references.allows(size, p.Transfers.IsActive(id)):
		return minReferredBytes
	}
	return replication.LargeMessage
}

// mayRefer reports whether r may contain a value of minSize bytes that the peer has in a head.
func mayRefer(r *replication.Record, minSize int) bool {
	return len(r.Value) >= minSize && (r.Version.IsWriteBack() || replication.IsHeadKey(r.Key)) && !r.IsRenewal()
}

func codeReferringRecords(c *codec, records *[]compactRecord) {
	codeRecordsWith(c, records, func(c *codec, r *compactRecord) {
		codeCompactRecord(c, r)
		if r.base.IsZero() && !r.record.Deleted {
			codeList(c, &r.references, minReference, codeReference)
		}
		if len(r.references) > 0 {
			codeFixed(c, &r.checksum)
		}
	})
}

func codeReference(c *codec, ref *reference) {
	codeNumber(c, &ref.gap, maxPeerBody)
	codeNumber(c, &ref.size, maxPeerBody)
	codeFixed(c, &ref.id)
}

// resolver completes the records of one opRefer request.
type resolver struct {
	*Server
	values map[uint64][]byte          // by valueID
	loaded map[string]version.Version // of the stored heads in values
	// unscanned has the earlier heads of the request that are not in values yet.
	unscanned [][]byte
}

// complete returns the whole record of r, or errNoBase.
func (s *resolver) complete(ctx context.Context, r *compactRecord) (replication.Record, error) {
	if !s.findValues(r) && r.referredBytes() >= replication.LargeMessage && s.Transfers.IsReceiving() {
		s.Transfers.Await(ctx, func() bool { // no head arrives after a newer one
			return s.findValues(r) || s.loaded[head.KeyOf(r.record.Key)].Compare(r.record.Version) > 0
		})
	}
	if !s.hasValues(r) {
		return replication.Record{}, errNoBase
	}
	whole := r.record
	whole.Value = s.join(r)
	if xxhash.Sum64(whole.Value) != r.checksum || whole.ValidForAll() != nil {
		return replication.Record{}, errNoBase
	}
	return whole, nil
}

// join returns the value of r with its omitted parts.
func (s *resolver) join(r *compactRecord) []byte {
	rest := r.record.Value
	whole := make([]byte, 0, int64(len(rest))+r.referredBytes())
	for _, ref := range r.references {
		gap := min(ref.gap, len(rest))
		whole = append(whole, rest[:gap]...)
		whole = append(whole, s.values[ref.id]...)
		rest = rest[gap:]
	}
	return append(whole, rest...)
}

// findValues looks for the values of r in the stored head and in the earlier heads of the request.
func (s *resolver) findValues(r *compactRecord) (hasAll bool) {
	if s.hasValues(r) {
		return true
	}
	if s.values == nil {
		s.values = make(map[uint64][]byte, len(r.references))
		s.loaded = make(map[string]version.Version)
	}
	// After any error, the Client sends the whole record.
	key := head.KeyOf(r.record.Key)
	if current, err := s.Replica.Lookup(key); err == nil && current.Version != s.loaded[key] {
		stored, _ := s.Replica.Fetch(key)
		s.loaded[key] = current.Version
		s.unscanned = append(s.unscanned, stored.Value)
	}
	for _, encoded := range s.unscanned {
		for v := range head.ValuesIn(encoded) {
			if v.End-v.Start >= minReferredBytes {
				s.values[valueID(v.Key, v.Stamp)] = encoded[v.Start:v.End]
			}
		}
	}
	s.unscanned = nil
	if v := r.record.Version; v.IsWriteBack() && !s.hasValues(r) { // another node may have written it back first
		if current, err := s.Replica.Lookup(r.record.Key); err == nil && current.Version.IsSameWrite(v) {
			stored, _ := s.Replica.Fetch(r.record.Key)
			s.values[r.references[0].id] = stored.Value
		}
	}
	return s.hasValues(r)
}

func (s *resolver) hasValues(r *compactRecord) bool {
	return !slices.ContainsFunc(r.references, func(ref reference) bool { return len(s.values[ref.id]) != ref.size })
}
