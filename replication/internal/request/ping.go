package request

import (
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/wait"
)

// PingInterval is the pause between two pings of a caller that needs the pace of a member.
const PingInterval = 10 * time.Millisecond

// pingKeys has a valid key that no record uses.
var pingKeys = []string{kv.InternalPrefix + "ping"}

// Ping starts a lookup on all members, whose replies update their pace and their liveness. It is for callers that wait
// for a member without a majority to compare it with. It does nothing while another ping is in flight, or while a
// large transfer fills the link to a member. The caller must hold a count of s.Running.
func (s *Sender) Ping() {
	if s.IsTransferring() || s.isPinging.Swap(true) {
		return
	}
	s.Running.Go(func() {
		defer s.isPinging.Store(false)
		began := time.Now()
		s.ping()
		time.Sleep(PingInterval/2 - time.Since(began)) // limits the rate, however many callers there are
	})
}

func (s *Sender) ping() {
	r := s.NewRequest(OpGet, quorum.LevelQuorum)
	defer r.Stop()
	r.hedges = false
	r.isPing = true
	r.Deadline = s.DeadlineIn(kv.DefaultSilence + PingInterval)
	r.Local().SetResult(nil)
	var awaited []*Vote
	for i, m := range r.began.Members {
		vote := &r.Votes[i]
		if m.ID == r.Self || m.Vacant || vote.IsBystander {
			continue
		}
		if m.Live {
			awaited = append(awaited, vote)
		}
		if m.Live || !r.began.MinoritySince.IsZero() {
			r.lookupAll(vote, pingKeys, func([]kv.Outcome) error { return nil })
		}
	}
	// If a member has replied to another call meanwhile, only the next ping can show that it has become silent.
	isInFlight := func(vote *Vote) bool {
		return vote.Call != nil && (vote.State != quorum.Overdue || s.Pace(vote.ID).IsSilent)
	}
	handle := func(vote *Vote, got Reply) { vote.SetResult(got.Err) }
	for r.Result() == quorum.VotePending || slices.ContainsFunc(awaited, isInFlight) {
		if r.AwaitReply(context.Background(), handle) != nil {
			return
		}
	}
}

// CheckLagging reports whether a member is lagging, even if this node sends it no requests. If the recent status
// exchanges suggest that, it pings the members for a few seconds. The caller must hold a count of s.Running.
func (s *Sender) CheckLagging(ctx context.Context, id string) bool {
	s.paces.mu.Lock()
	h := s.paces.of(id)
	isSuspect := len(h.roundTrips) > 0 && slices.Max(h.roundTrips) > MinLag+lagTrips*h.distance
	s.paces.mu.Unlock()
	for began := time.Now(); isSuspect && !s.Pace(id).IsLagging; {
		s.Ping()
		s.paces.mu.Lock()
		limit := time.Duration((0.5 + h.score) * float64(time.Second)) // each stall justifies further pings
		s.paces.mu.Unlock()
		isSuspect = time.Since(began) < limit && wait.Sleep(ctx, PingInterval) == nil
	}
	return s.Pace(id).IsLagging
}
