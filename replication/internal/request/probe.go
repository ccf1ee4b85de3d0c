package request

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/version"
)

// Probe asks a majority for the newest version of each key in a batch of plain writes. It is the query
// phase of ABD (Attiya, Bar-Noy and Dolev, 1995), shared by the whole batch. It reads only the replicas'
// indexes, and in a cluster of three it sends one message, to the nearest peer.
type Probe struct {
	Request
	keys []string
	// Newest has the highest timestamp that was reported for each key.
	Newest []version.Timestamp
	// Confirmed is true if a majority has replied. Newest is then at least the timestamp of every write
	// that had completed when the probe started.
	Confirmed bool
	// MaySend is true if the writes may be sent, even if their versions are not confirmed.
	MaySend bool
}

// Probe runs a probe for keys. It returns at the deadline at the latest.
func (s *Sender) Probe(keys []string, deadline time.Time) *Probe {
	p := &Probe{
		Request: s.NewRequest(OpGet, quorum.LevelQuorum),
		keys:    keys,
		Newest:  make([]version.Timestamp, len(keys)),
	}
	p.Confirmed = p.run(deadline)
	p.MaySend = p.Confirmed || p.isDegraded()
	return p
}

// run reports whether a majority replied before the deadline.
func (p *Probe) run(deadline time.Time) (confirmed bool) {
	ctx := context.Background()
	if p.BeginGather(ctx, p) {
		return true
	}
	defer p.Stop()
	p.Deadline.At = deadline
	for {
		switch result := p.askOrHedge(ctx, p); {
		case result == quorum.VoteWon:
			return true
		case result == quorum.VoteLost, result == quorum.VoteStalled && p.isDegraded():
			return false
		}
		if p.AwaitLevel(ctx, p.HandleReply) != nil {
			return false
		}
	}
}

// isDegraded reports whether a live replica can store writes but cannot serve the probe, because it
// is catching up or has a corrupt record. The writes are then sent with unconfirmed versions, so
// that they stay available.
func (p *Probe) isDegraded() bool {
	view := p.Quorum().View
	isCatchingUp := func(m quorum.Member) bool { return m.Live && !m.Synced && view.Counts(m.ID) }
	cannotServe := func(vote Vote) bool {
		return errors.Is(vote.Err, kv.ErrNotReady) || errors.Is(vote.Err, kv.ErrDamaged)
	}
	return slices.ContainsFunc(view.Members, isCatchingUp) || slices.ContainsFunc(p.Votes, cannotServe)
}

// FailLike marks the replicas that have failed a probe as failed for the same reason.
func (r *Request) FailLike(p *Probe) {
	for i := range r.Votes {
		if probed := p.voteByID(r.Votes[i].ID); probed != nil && probed.Err != nil {
			r.Votes[i].SetResult(probed.Err)
		}
	}
}

// AskLocal implements Query.
func (p *Probe) AskLocal(string) Reply {
	store := p.sender.Replica.Store
	outcomes := make([]kv.Outcome, len(p.keys))
	for i, key := range p.keys {
		o := &outcomes[i]
		o.Current, o.Err = store.Lookup(key)
		if !errors.Is(o.Err, kv.ErrDamaged) {
			continue
		}
		// The index still has the version of a corrupt record, and a write is how a client replaces it.
		found, err := store.Range(kv.Span{Prefix: key, Limit: 1})
		if err == nil && len(found.Entries) == 1 && found.Entries[0].Key == key {
			o.Current = found.Entries[0].Meta
			o.Err = nil
		}
	}
	return Reply{Outcomes: outcomes, Err: firstFailure(outcomes)}
}

// AskCache implements Query. The index of the store is always in memory.
func (p *Probe) AskCache() (got Reply, known bool) { return p.AskLocal(""), true }

// AskPeer implements Query.
func (p *Probe) AskPeer(_ context.Context, vote *Vote) { p.lookupAll(vote, p.keys, firstFailure) }

// firstFailure returns the first error of a lookup. A key without a record is not an error.
func firstFailure(outcomes []kv.Outcome) error {
	for i := range outcomes {
		if err := outcomes[i].Err; err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
	}
	return nil
}

// HandleReply implements Query.
func (p *Probe) HandleReply(vote *Vote, got Reply) {
	vote.SetResult(got.Err)
	if got.Err != nil {
		return
	}
	for i := range got.Outcomes {
		if t := got.Outcomes[i].Current.Version.Timestamp; t.Compare(p.Newest[i]) > 0 {
			p.Newest[i] = t
		}
	}
}

// Repair implements Query. A probe repairs nothing.
func (p *Probe) Repair() (done bool) { return true }
