package engine

import (
	"slices"

	"github.com/protocol7/snakes/membership"
)

// A batch occupies the memory for the messages of peers until the owner has committed it, and commits need that memory
// on the other nodes. If large batches could fill it, the owners of different databases would block each other. An
// owner therefore turns them away beyond Config.BatchBytes, and their senders run a round.

const (
	// maxLargeValue limits the new value of a forwarded write. A larger one takes longer to reach the owner than its
	// own round would take.
	maxLargeValue = 1 << 20
	// minBatchMemory is the Config.BatchBytes from which a node forwards values above maxSwapBytes. It assumes that the
	// owner has as much.
	minBatchMemory = 2 * maxLargeValue
	// largeBatchShare divides Config.BatchBytes, so that several nodes can have a large batch at one owner.
	largeBatchShare = 4
)

// isLargeRequest reports whether an encoded request makes its batch a large one.
func isLargeRequest(request []byte) bool { return len(request) > maxSwapBytes }

func (s *limits) hasLargeBatches() bool {
	return s.cfg.BatchBytes >= minBatchMemory && s.cfg.CheckFeature(membership.LargeBatches) == nil
}

// maxForwardedValue returns the size of the largest value that a write can send to the owner.
func (s *limits) maxForwardedValue(kind WriteKind) int {
	if kind == Editing || !s.hasLargeBatches() { // a local round can omit an unchanged value
		return maxSwapBytes
	}
	return maxLargeValue
}

// largeBatchBytes is maxBatchBytes for a large batch. It lets a batch carry as much as a local round would commit.
func (s *limits) largeBatchBytes() int {
	if !s.hasLargeBatches() {
		return maxBatchBytes
	}
	return int(min(s.cfg.BatchBytes/largeBatchShare, MaxHeadBytes))
}

// admitBatch reserves the memory for a batch of another node, whose message has the given size. It returns false if
// there is none. Otherwise the caller must call release.
func (s *limits) admitBatch(stages [][]sentTransaction, size int64) (release func(), ok bool) {
	isLarge := func(t sentTransaction) bool { return isLargeRequest(t.request) }
	if !slices.ContainsFunc(stages, func(stage []sentTransaction) bool { return slices.ContainsFunc(stage, isLarge) }) {
		return func() {}, true
	}
	release = func() { s.batched.Add(-size) }
	if s.batched.Add(size) > s.cfg.BatchBytes {
		release()
		return nil, false
	}
	return release, true
}
