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

// probe asks a majority for the newest version of each key in a batch of plain writes. It is the query
// phase of ABD (Attiya, Bar-Noy and Dolev, 1995), shared by the whole batch. It reads only the replicas'
// indexes, and in a cluster of three it sends one message, to the nearest peer.
type probe struct {
	Request
	keys   []string
	newest []version.Timestamp // for each key
}

// sendProbed runs a probe for writes without a version, and then sends them. If the probe fails, the
// writes fail without having been sent.
func (w *Writer) sendProbed(batch []*queuedWrite, t *turn) {
	p := &probe{
		Request: w.sender.NewRequest(OpGet, quorum.LevelQuorum),
		keys:    make([]string, len(batch)), newest: make([]version.Timestamp, len(batch)),
	}
	for i, next := range batch {
		p.keys[i] = next.record.Key
	}
	result := probeResult{confirmed: p.run(batch[0].stamp.deadline), ended: time.Now()}
	result.maySend = result.confirmed || p.isDegraded()
	for _, vote := range p.Votes {
		if vote.State == quorum.Pending || vote.State == quorum.Silent {
			result.unanswered = append(result.unanswered, vote.ID)
		}
	}
	stamped := batch[:0]
	for i, next := range batch {
		next.record.Version = next.stamp.set(p.newest[i], &result)
		if next.record.Version.IsZero() {
			p.reject(next)
			continue
		}
		for j := range next.calls {
			next.calls[j].Sent = result.ended
		}
		if w.admitLocal(next) {
			stamped = append(stamped, next)
		}
	}
	if len(stamped) == 0 {
		t.cancel()
	}
	w.send(stamped, time.Time{}, t)
}

// run reports whether a majority replied before the deadline.
func (p *probe) run(deadline time.Time) (confirmed bool) {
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
func (p *probe) isDegraded() bool {
	view := p.Quorum().View
	isCatchingUp := func(m quorum.Member) bool { return m.Live && !m.Synced && view.Counts(m.ID) }
	cannotServe := func(vote Vote) bool {
		return errors.Is(vote.Err, kv.ErrNotReady) || errors.Is(vote.Err, kv.ErrDamaged)
	}
	return slices.ContainsFunc(view.Members, isCatchingUp) || slices.ContainsFunc(p.Votes, cannotServe)
}

// reject ends the calls of a write that is not sent. Replicas that failed the probe fail the write for
// the same reason.
func (p *probe) reject(write *queuedWrite) {
	for _, call := range write.calls {
		got := Reply{Unsent: true}
		if i := p.began.IndexOf(call.ID); i != quorum.NotFound {
			got.Err = p.Votes[i].Err
		}
		call.Deliver(got)
	}
}

// AskLocal implements Query.
func (p *probe) AskLocal(string) Reply {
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
func (p *probe) AskCache() (got Reply, known bool) { return p.AskLocal(""), true }

// AskPeer implements Query.
func (p *probe) AskPeer(_ context.Context, vote *Vote) { p.lookupAll(vote, p.keys, firstFailure) }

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
func (p *probe) HandleReply(vote *Vote, got Reply) {
	vote.SetResult(got.Err)
	if got.Err != nil {
		return
	}
	for i := range got.Outcomes {
		if t := got.Outcomes[i].Current.Version.Timestamp; t.Compare(p.newest[i]) > 0 {
			p.newest[i] = t
		}
	}
}

// Repair implements Query. A probe repairs nothing.
func (p *probe) Repair() (done bool) { return true }
