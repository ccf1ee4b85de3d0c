package request

import (
	"context"
	"errors"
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
	// that had completed when the probe started, except for the keys for which IsCorrupt is true.
	Confirmed bool
	// IsLost is true if ProbeCorrupt has found that a majority has lost the version of its key.
	IsLost bool

	corrupt map[int]bool // by the index of the key
}

func (s *Sender) newProbe(keys []string) *Probe {
	return &Probe{
		Request: s.NewRequest(OpGet, quorum.LevelQuorum),
		keys:    keys,
		Newest:  make([]version.Timestamp, len(keys)),
	}
}

// Probe runs a probe for keys. It returns at the deadline at the latest.
func (s *Sender) Probe(keys []string, deadline time.Time) *Probe {
	p := s.newProbe(keys)
	p.Confirmed = p.run(deadline)
	return p
}

// ProbeSelf probes only this node, for writes that are offered. A peer that takes an offer completes the majority.
func (s *Sender) ProbeSelf(keys []string) *Probe {
	p := s.newProbe(keys)
	p.Confirmed = p.askMemory(p)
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
		switch p.askOrHedge(ctx, p) {
		case quorum.VoteWon:
			return true
		case quorum.VoteLost:
			return false
		}
		if p.AwaitLevel(ctx, p.HandleReply) != nil {
			return false
		}
	}
}

// IsCorrupt reports whether a replica could not report the version of key i. That key needs ProbeCorrupt, so that it
// neither fails nor delays the others.
func (p *Probe) IsCorrupt(i int) bool { return p.corrupt[i] }

// ProbeCorrupt probes all members for a key that is corrupt on some of them. A write is how a client replaces such a
// record, so the probe accepts the version in the index. If a majority has lost that too, it waits for the others.
func (s *Sender) ProbeCorrupt(key string, deadline time.Time) *Probe {
	p := s.newProbe([]string{key})
	defer p.Stop()
	p.Start()
	p.Deadline.At = deadline
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	p.AskAll(func(vote *Vote) {
		p.Go(vote, func(id string) Reply {
			current, err := s.lookupInIndex(ctx, id, key)
			return Reply{Outcomes: []kv.Outcome{{Current: current}}, Err: err}
		})
	})
	for result := p.Result(); result != quorum.VoteWon && (result != quorum.VoteLost || p.HasPending()); {
		if p.AwaitReply(ctx, p.HandleReply) != nil {
			return p
		}
		result = p.Result()
	}
	p.Confirmed = p.Result() == quorum.VoteWon
	p.IsLost = p.Quorum().HasMajority(func(member int) bool {
		vote := p.VoteOf(member)
		return vote != nil && errors.Is(vote.Err, kv.ErrDamaged)
	})
	return p
}

// lookupInIndex returns the metadata of key on a replica, even if its record is corrupt, and zero if there is no
// record. The error is kv.ErrDamaged if the index lacks the version too.
func (s *Sender) lookupInIndex(ctx context.Context, id, key string) (current kv.Meta, err error) {
	if s.IsSelf(id) {
		current, err = s.Replica.Lookup(key)
	} else {
		current, err = kv.Await(ctx, func(answer func(kv.Meta, error)) kv.Call {
			return s.Peers.BeginLookup(id, key, answer)
		})
	}
	if errors.Is(err, kv.ErrNotFound) {
		return kv.Meta{}, nil
	}
	if !errors.Is(err, kv.ErrDamaged) {
		return current, err
	}
	var found kv.RangeResult
	if span := (kv.Span{Prefix: key, Limit: 1}); s.IsSelf(id) {
		found, err = s.Replica.Range(span)
	} else {
		found, err = s.Peers.Range(ctx, id, span)
	}
	if err != nil {
		return kv.Meta{}, err
	}
	if len(found.Entries) == 0 || found.Entries[0].Key != key {
		return kv.Meta{}, kv.ErrDamaged
	}
	return found.Entries[0].Meta, nil
}

// FailLike marks the replicas that have failed a probe, or were not synced for it, as failed for the same reason.
func (r *Request) FailLike(p *Probe) {
	for i := range r.Votes {
		vote := &r.Votes[i]
		m, _ := p.view.Member(vote.ID)
		if probed := p.voteByID(vote.ID); probed != nil && probed.Err != nil {
			vote.SetResult(probed.Err)
		} else if !p.Confirmed && m.Live && !m.Synced && p.view.Counts(m.ID) {
			vote.SetResult(kv.ErrCatchingUp)
		}
	}
}

// AskLocal implements Query.
func (p *Probe) AskLocal(string) Reply {
	outcomes := make([]kv.Outcome, len(p.keys))
	for i, key := range p.keys {
		outcomes[i].Current, outcomes[i].Err = p.sender.Replica.Store.Lookup(key)
	}
	return Reply{Outcomes: outcomes, Err: firstNotReady(outcomes)}
}

// AskCache implements Query. The index of the store is always in memory.
func (p *Probe) AskCache() (got Reply, known bool) { return p.AskLocal(""), true }

// AskPeer implements Query.
func (p *Probe) AskPeer(_ context.Context, vote *Vote) { p.LookupAll(vote, p.keys) }

// HandleReply implements Query.
func (p *Probe) HandleReply(vote *Vote, got Reply) {
	vote.SetResult(got.Err)
	if got.Err != nil {
		return
	}
	for i := range got.Outcomes {
		o := &got.Outcomes[i]
		if t := o.Current.Version.Timestamp; t.Compare(p.Newest[i]) > 0 {
			p.Newest[i] = t
		}
		if o.Err == nil || errors.Is(o.Err, kv.ErrNotFound) {
			continue
		}
		if p.corrupt == nil {
			p.corrupt = make(map[int]bool)
		}
		p.corrupt[i] = true
	}
}

// Repair implements Query. A probe repairs nothing.
func (p *Probe) Repair() (done bool) { return true }
