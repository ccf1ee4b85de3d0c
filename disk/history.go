package disk

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// history is the state that outlives records: the dots that the node has seen, the origins that its
// processes have used for versions, and a floor for its clock. The floor is the highest known
// timestamp among those versions and dropped tombstones. Everything in a Store's history is
// durable, so it can be reported to peers.
type history struct {
	mu         sync.Mutex // guards the fields below once the history is shared
	seen       *seen.Set
	ownOrigins map[uint64]bool
	clockFloor version.Timestamp
}

func newHistory() *history { return &history{seen: new(seen.Set), ownOrigins: make(map[uint64]bool)} }

// contains reports whether adding v would change nothing.
func (h *history) contains(v version.Version) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.seen.Has(v.Dot) && !(h.isFromOwnClock(v) && v.Timestamp.Compare(h.clockFloor) > 0)
}

// isFromOwnClock reports whether this node has chosen the timestamp of v. That of a write-back belongs
// to its database, and may come from any node's clock. h.mu is held.
func (h *history) isFromOwnClock(v version.Version) bool {
	return h.ownOrigins[v.Origin] && !v.IsWriteBack()
}

// addVersions adds versions, in any order.
func (h *history) addVersions(versions []version.Version) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(versions) == 1 {
		h.seen.Add(versions[0].Dot)
	} else {
		dots := make([]version.Dot, len(versions))
		for i, v := range versions {
			dots[i] = v.Dot
		}
		h.seen.Union(seen.Of(dots...))
	}
	h.raiseFloorTo(versions)
}

// raiseFloorTo raises the floor to the highest timestamp of those versions that this node has
// stamped. h.mu is held.
func (h *history) raiseFloorTo(versions []version.Version) {
	for _, v := range versions {
		if h.isFromOwnClock(v) {
			h.raiseFloor(v.Timestamp)
		}
	}
}

// raiseFloor raises the floor to t, unless it is higher. h.mu is held.
func (h *history) raiseFloor(t version.Timestamp) {
	if t.Compare(h.clockFloor) > 0 {
		h.clockFloor = t
	}
}

// addDrop adds the version of a dropped tombstone, of which no other trace remains.
func (h *history) addDrop(v version.Version) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.raiseFloor(v.Timestamp)
}

// merge adds everything in more, which must not be in use concurrently.
func (h *history) merge(more *history) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.seen.Union(more.seen)
	maps.Copy(h.ownOrigins, more.ownOrigins)
	h.raiseFloor(more.clockFloor)
}

func (h *history) clone() *history {
	h.mu.Lock()
	defer h.mu.Unlock()
	return &history{seen: h.seen.Clone(), ownOrigins: maps.Clone(h.ownOrigins), clockFloor: h.clockFloor}
}

func (h *history) seenSet() *seen.Set {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.seen.Clone()
}

func (h *history) seenHash() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.seen.Hash()
}

func (h *history) floor() version.Timestamp {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.clockFloor
}

// isMissingAny reports whether s has a dot that was not seen.
func (h *history) isMissingAny(s *seen.Set) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return s.Missing(h.seen) > 0
}

// encode returns the clock floor (8 and 4 bytes), the number of own origins (4), the origins in
// ascending order (8 each), and the seen set. decodeHistory accepts only this form. h must not be
// in use concurrently.
func (h *history) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(h.clockFloor.Wall))
	b = binary.BigEndian.AppendUint32(b, h.clockFloor.Logical)
	b = binary.BigEndian.AppendUint32(b, uint32(len(h.ownOrigins)))
	for _, origin := range slices.Sorted(maps.Keys(h.ownOrigins)) {
		b = binary.BigEndian.AppendUint64(b, origin)
	}
	b, _ = h.seen.AppendBinary(b) // never returns an error
	return b
}

func decodeHistory(b []byte) (*history, error) {
	if len(b) < 16 {
		return nil, fmt.Errorf("%w: truncated history", ErrBadContent)
	}
	h := &history{ownOrigins: make(map[uint64]bool)}
	h.clockFloor = version.Timestamp{Wall: int64(binary.BigEndian.Uint64(b)), Logical: binary.BigEndian.Uint32(b[8:])}
	n := int(binary.BigEndian.Uint32(b[12:]))
	b = b[16:]
	if n < 0 || n > len(b)/8 || h.clockFloor.Wall < 0 {
		return nil, fmt.Errorf("%w: history of %d origins", ErrBadContent, n)
	}
	previous := uint64(0)
	for range n {
		origin := binary.BigEndian.Uint64(b)
		if origin <= previous {
			return nil, fmt.Errorf("%w: history: origins out of order", ErrBadContent)
		}
		h.ownOrigins[origin] = true
		previous = origin
		b = b[8:]
	}
	set, rest, err := seen.Decode(b)
	if err != nil || len(rest) > 0 {
		return nil, fmt.Errorf("%w: history: %w", ErrBadContent, cmp.Or(err, errors.New("too long")))
	}
	h.seen = set
	return h, nil
}
