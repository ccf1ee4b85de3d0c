package model

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/seed"
)

// offering is a linearizable mix in which the members are mostly healthy, so that most writes are offered.
var offering = mix{
	of:      map[event]int{put: 10, remove: 2, add: 10, take: 2, change: 3, get: 10, skew: 4},
	members: 3, keys: 1, pace: 100 * time.Millisecond, pauses: 3, pause: 4 * time.Second, skew: time.Minute, linear: true,
	offers: true,
}

// offeringUpdates is a mix in which offered updates race with each other.
var offeringUpdates = mix{
	of:      map[event]int{add: 20, get: 2, skew: 1},
	members: 3, keys: 1, pace: 60 * time.Millisecond, pauses: 3, pause: 3 * time.Second, linear: true, offers: true,
}

func init() {
	mixes = append(mixes, &offering, &offeringUpdates)
	maps.Copy(mutants, offerMutants)
}

func isOffered(r replication.Record) bool { return r.Offer != nil }

func withoutOffers(records []replication.Record) []replication.Record {
	records = slices.Clone(records)
	for i := range records {
		records[i].Offer = nil
	}
	return records
}

// deliverWrite returns the function that executes a write on a peer. A declined offer can be taken when it arrives
// again, so the response to a duplicated offer sets Outcome.Twice, as in package peer.
func (n peers) deliverWrite(records []replication.Record) func(*process) ([]replication.Outcome, error) {
	if !slices.ContainsFunc(records, isOffered) {
		return func(to *process) ([]replication.Outcome, error) { return to.Replica.Write(records), nil }
	}
	isTwice := n.from.w.isFaulty() && n.from.w.draw(10) == 0
	var hasArrived atomic.Bool
	return func(to *process) ([]replication.Outcome, error) {
		if hasArrived.Swap(true) && !isTwice {
			return nil, errRefused
		}
		outcomes := to.Replica.Write(records)
		for i := range outcomes {
			outcomes[i].Twice = isTwice
		}
		return outcomes, nil
	}
}

// brokenOffers changes the calls with offers.
type brokenOffers struct {
	replication.Peers
	// send, unless nil, returns the records that are sent instead.
	send func(records []replication.Record) []replication.Record
	// receive, unless nil, returns the outcome that the coordinator sees instead.
	receive func(record replication.Record, o replication.Outcome) replication.Outcome
}

// BeginWrite implements replication.Peers.
func (b brokenOffers) BeginWrite(
	id string, records []replication.Record, until time.Time, answer func([]replication.Outcome, error),
) replication.Call {
	if !slices.ContainsFunc(records, isOffered) {
		return b.Peers.BeginWrite(id, records, until, answer)
	}
	if b.receive == nil {
		return b.Peers.BeginWrite(id, b.send(records), until, answer)
	}
	return b.Peers.BeginWrite(id, records, until, func(outcomes []replication.Outcome, err error) {
		seen := make([]replication.Outcome, len(records))
		for i := range seen {
			seen[i].Err = err
			if err == nil {
				seen[i] = outcomes[i]
			}
			seen[i] = b.receive(records[i], seen[i])
		}
		answer(seen, nil)
	})
}

func sendingOffers(send func(p *process, records []replication.Record) []replication.Record) func(*process, *replication.Config) {
	return func(p *process, cfg *replication.Config) {
		cfg.Peers = brokenOffers{Peers: cfg.Peers, send: func(r []replication.Record) []replication.Record { return send(p, r) }}
	}
}

func receivingOffers(receive func(replication.Record, replication.Outcome) replication.Outcome) func(*process, *replication.Config) {
	return func(_ *process, cfg *replication.Config) {
		cfg.Peers = brokenOffers{Peers: cfg.Peers, receive: receive}
	}
}

// unpromising is a store that reports its record instead of making the promises that some selects.
type unpromising struct {
	replication.Store
	some func(replication.PromiseRequest) bool
}

// PromiseAll implements replication.Store.
func (s unpromising) PromiseAll(requests []replication.PromiseRequest) []replication.Outcome {
	outcomes := make([]replication.Outcome, len(requests))
	for i, f := range requests {
		current, _ := s.Lookup(f.Key) // zero without a record
		if outcomes[i].Current = current; !s.some(f) || current.Version.Compare(f.Version.Floor()) >= 0 {
			outcomes[i] = s.Store.PromiseAll(requests[i : i+1])[0]
		}
	}
	return outcomes
}

// offerMutants each break one rule of offers. The random programs find them.
var offerMutants = map[string]mutant{
	"offer is taken without its first phase": {mix: &offering, config: sendingOffers(
		func(_ *process, records []replication.Record) []replication.Record { return withoutOffers(records) },
	)},
	"offer is taken whatever its base": {mix: &offeringUpdates, config: sendingOffers(
		func(_ *process, records []replication.Record) []replication.Record {
			records = slices.Clone(records)
			for i, r := range records {
				records[i].Offer = &replication.Offer{From: r.Offer.From, Ballot: r.Offer.Ballot, Base: r.Offer.Ballot}
			}
			return records
		},
	)},
	"offer without a reply counts as declined": {mix: &offeringUpdates, config: receivingOffers(
		func(_ replication.Record, o replication.Outcome) replication.Outcome {
			if errors.Is(o.Err, errRefused) || errors.Is(o.Err, context.DeadlineExceeded) {
				o.Err = replication.ErrDeclined
			}
			return o
		},
	)},
	"offer without the coordinator's promise": {mix: &offeringUpdates, config: func(p *process, cfg *replication.Config) {
		cfg.Store = unpromising{cfg.Store, func(f replication.PromiseRequest) bool { return f.Version.Origin == p.origin }}
	}},
	"offer without the peer's promise": {mix: &offeringUpdates, config: func(p *process, cfg *replication.Config) {
		cfg.Store = unpromising{cfg.Store, func(f replication.PromiseRequest) bool { return f.Version.Origin != p.origin }}
	}},
	"declined offer counts as overwritten": {mix: &offering, config: receivingOffers(
		func(r replication.Record, o replication.Outcome) replication.Outcome {
			if errors.Is(o.Err, replication.ErrDeclined) && r.Offer.Ballot.IsZero() {
				return replication.Outcome{Current: r.Meta()}
			}
			return o
		},
	)},
}

func TestOffersKeepTheInvariants(t *testing.T) {
	inBubble := bubble(t, func(p program) outcome { return run(p, mutant{}) })
	of := []*mix{
		&offering, &offeringUpdates, &racing, &lagging, &rebooting, &competing, &moving, &expiring, &fleeting, &deleting,
		&merging, &fleetRacing,
	}
	total := make(stats)
	for seed := range seed.Series(cmp.Or(*programs, len(of))) {
		m := *of[seed%uint64(len(of))]
		m.members = 3
		m.offers = true
		p := newProgram(rand.New(rand.NewPCG(seed, 2)).IntN, m)
		out := inBubble(p)
		if out.err != nil {
			t.Fatalf("program %d: %v\n%v", seed, out.err, p)
		}
		total.add(out.stats)
	}
	t.Log(total)
	if total["taken offers"] == 0 || total["declined offers"] == 0 {
		t.Error("the programs did not have both taken and declined offers")
	}
}
