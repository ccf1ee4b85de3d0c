package coordinator

import (
	"sync/atomic"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/request"
)

// share is the place of one write in a shared round, which serves the writes of many keys with one query
// and one request.Multicall for their records:
//
//	plain writes ──▶ lane ──▶ probe ────▶ versions ───────────▶ records ──▶ done
//	updates ───────▶ lane ──▶ prepare ──▶ confirm the trials ──▶ records ──▶ done
//	                             │                                  │
//	                             └──── unusual or slow replies ─────┴──▶ the write continues on its own
//
// A write that continues on its own receives the replies to the messages that the round has sent for it,
// so the round needs no retries and no error handling.
type share struct {
	record kv.Record
	level  quorum.Level
	offer  *kv.Offer // nil unless the record carries its first phase; see offer.go

	// sent is the call that has carried the record, which is its message number index. It is nil if the
	// record was not sent.
	sent  *request.Multicall
	index int
	// isStored is true if the record has met its level.
	isStored bool
}

// renewalDiscount is how many times more renewals than other records fit into a round. Their values are
// normally neither sent nor logged. A round that needs all of them has 4 MiB, which still arrives well
// within kv.DefaultSilence.
const renewalDiscount = 4

// size returns the bytes that the record counts for in its lane.
func (s *share) size() int {
	if s.record.IsRenewal() {
		return len(s.record.Value) / renewalDiscount
	}
	return len(s.record.Value)
}

// newSharedLane returns a lane that passes each batch to run, in a new goroutine. A batch holds back the next one
// only if it fills the window.
func newSharedLane[T interface{ size() int }](window func() int, run func([]T, *request.Turn)) *request.Lane[T] {
	var running atomic.Int64
	return request.NewLane(T.size, func(batch []T, t *request.Turn) {
		if int(running.Add(1)) < window() {
			t.Skip()
			t = nil
		}
		go func() {
			defer running.Add(-1)
			run(batch, t)
		}()
	})
}

// sendShares sends the records of a round, and waits for their level. If their levels differ, it waits only
// for a majority, and those that need more continue on their own. It returns nil if there are no records.
func (c *Coordinator) sendShares(shares []*share, options request.WriteOptions) *request.Multicall {
	if len(shares) == 0 {
		options.Turn.Cancel()
		return nil
	}
	view := c.replica.Members.View()
	levelOf := func(s *share) quorum.Level { return quorum.Rule{View: view, Level: s.level}.EffectiveLevel() }
	options.Level = levelOf(shares[0])
	records := make([]kv.Record, len(shares))
	for i, s := range shares {
		records[i] = s.record
		records[i].Offer = s.offer
		if levelOf(s) != options.Level {
			options.Level = quorum.LevelQuorum
		}
	}
	sent := c.sender.WriteAll(records, options)
	for i, s := range shares {
		s.sent = sent
		s.index = i
		s.isStored = levelOf(s) == options.Level && sent.IsStored(i)
	}
	return sent
}

// follow returns a request that receives the replies to the record.
func (s *share) follow() request.Request {
	return s.sent.Follow(s.index, opFor(s.record.Deleted), s.level)
}
