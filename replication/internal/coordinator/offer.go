package coordinator

import (
	"context"
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/request"
	"github.com/protocol7/snakes/replication/version"
)

// Among three members, a shared round can send its records together with their first phase; see kv.Offer:
//
//	own probe or promise ──▶ offer ──▶ a peer takes it ────▶ phase 2 continues, now with this node
//	                           ├─────▶ both peers decline ─▶ no node has the record: start again with two phases
//	                           └─────▶ otherwise ──────────▶ a peer may have the record, or take it later
//
// In the last case the record must not be sent without its offer, because it has not passed phase 1. Nor may it
// get a second version, unless a proposer finds that the key has not changed.

// offerResult is the result of an offer.
type offerResult int

const (
	offerTaken offerResult = iota
	offerDeclined
	offerUnknown
)

// rivals remembers which keys other nodes have recently written. Keys with the same hash share an entry, so a
// collision costs a key its offers for a while. It is safe for concurrent use.
type rivals struct {
	seed  maphash.Seed
	epoch time.Time
	until [1 << 12]atomic.Int64 // as a time.Duration since epoch
}

func newRivals() *rivals { return &rivals{seed: maphash.MakeSeed(), epoch: time.Now()} }

func (r *rivals) entry(key string) *atomic.Int64 {
	return &r.until[maphash.String(r.seed, key)%uint64(len(r.until))]
}

func (r *rivals) add(key string) { r.entry(key).Store(int64(time.Since(r.epoch) + kv.QuietTime)) }

func (r *rivals) has(key string) bool { return int64(time.Since(r.epoch)) < r.entry(key).Load() }

// offerer is a write in a shared round.
type offerer interface {
	// chooseOffer attaches an offer to the write if shouldOffer agrees, and reports whether it did.
	chooseOffer(c *Coordinator, links kv.OfferCase) bool
}

// withOffers returns a function that splits a batch into one round with offers and one without, and runs both. The
// decision is made when the batch is sent, because a peer may have become overdue while the writes were queued.
func withOffers[T offerer](c *Coordinator, run func([]T, *request.Turn)) func([]T, *request.Turn) {
	return func(batch []T, t *request.Turn) {
		links, ok := c.sender.OfferCase()
		if !ok || !c.replica.Offers(links) {
			run(batch, t)
			return
		}
		var offered, others []T
		for _, s := range batch {
			if s.chooseOffer(c, links) {
				offered = append(offered, s)
			} else {
				others = append(others, s)
			}
		}
		if len(offered) > 0 && len(others) > 0 {
			go run(offered, nil)
			batch = others
		}
		run(batch, t)
	}
}

func (s *sharedWrite) chooseOffer(c *Coordinator, links kv.OfferCase) bool {
	if !s.wasDeclined && c.shouldOffer(links, &s.record, s.follows) {
		s.offer = &kv.Offer{From: c.replica.Members.View().Self}
	}
	return s.offer != nil
}

func (s *sharedUpdate) chooseOffer(c *Coordinator, links kv.OfferCase) bool {
	if c.shouldOffer(links, &s.record, s.base.Version) {
		s.offer = &kv.Offer{From: c.replica.Members.View().Self, Ballot: s.ballot, Base: s.base.Version}
	}
	return s.offer != nil
}

// shouldOffer asks Config.Offers about next. follows is this node's version of the key.
func (c *Coordinator) shouldOffer(of kv.OfferCase, next *kv.Record, follows version.Version) bool {
	if c.hasRival(follows) && c.replica.Now().Sub(follows.Time()) < kv.QuietTime {
		c.rivals.add(next.Key)
	}
	of.Bytes = len(next.Value)
	of.HasRival = c.rivals.has(next.Key)
	return c.replica.Offers(of)
}

// awaitOffer waits until a peer has taken the offer of w, or none is in one of the awaited states. The error is that
// of AwaitReply. Unless the offer was taken, the caller must not send the record again.
func (w *write) awaitOffer(
	ctx context.Context, handle func(*request.Vote, request.Reply), awaited ...quorum.VoteState,
) (result offerResult, err error) {
	w.IsLastChance = true
	for err == nil && len(w.Takers()) == 0 && w.HasOpenOffer(awaited...) {
		err = w.AwaitReply(ctx, handle)
	}
	switch {
	case len(w.Takers()) > 0:
		result = offerTaken
		err = nil
	case w.MayBeStored():
		result = offerUnknown
	default:
		result = offerDeclined
		w.c.rivals.add(w.record.Key)
	}
	w.c.stats.offers[result].Add(1)
	return result, err
}

// followOffer continues a plain write whose offer has not met its level in the shared round. It returns false if the
// write must start again.
func (w *write) followOffer(ctx context.Context) (mayBeStored bool) {
	result, err := w.awaitOffer(ctx, w.handleReply, quorum.Pending, quorum.Overdue)
	w.IsLastChance = false
	if result == offerUnknown {
		w.err = w.QuorumError(kv.WrittenUnknown, err)
	}
	return result != offerDeclined
}

// followOffer is awaitOffer for an update. It returns the peers that have made the promise, or else an error of
// runRound. It does not wait for an overdue peer, because the next round can find out whether the key has changed.
func (p *proposer) followOffer(ctx context.Context, w *write) (takers []string, _ error) {
	result, err := w.awaitOffer(ctx, p.handleReply, quorum.Pending)
	if result == offerTaken {
		return w.Takers(), nil
	}
	p.proposed = append(p.proposed, w.record.Version)
	if result == offerUnknown {
		p.maybeAccepted = append(p.maybeAccepted, w.record.Version)
	}
	if err != nil {
		return nil, w.QuorumError(p.mayBeWritten(), err)
	}
	return nil, errNextRound
}
