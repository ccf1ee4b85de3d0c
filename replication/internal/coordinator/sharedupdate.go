package coordinator

import (
	"context"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/request"
	"github.com/protocol7/snakes/replication/version"
)

// maxTrialAge is the age up to which a trial is used for a shared round. An update may read the clock, so
// it is tried again if it has waited longer for its key.
const maxTrialAge = 5 * time.Millisecond

// sharedUpdate is the first round of a proposer, as part of a shared round. Its record is the result of
// the update's trial, and is sent only if a majority confirms that the trial used the current record.
type sharedUpdate struct {
	share
	update   *update
	base     kv.Meta // of the record that the trial used
	ballot   version.Version
	deadline time.Time // of the proposer

	// promises is the call that has carried the prepare message, which is its message number promiseIndex.
	promises     *request.Multicall
	promiseIndex int
	decided      time.Time // when that call stopped waiting
}

// canShare reports whether the first round of the proposer, which has only update u, can be part of a
// shared round. If so, u has a trial for the record at follows.
func (p *proposer) canShare(u *update, follows version.Version) bool {
	c := p.c
	level := quorum.Rule{View: c.replica.Members.View(), Level: p.level}.EffectiveLevel()
	if level != quorum.LevelDefault && level != quorum.LevelQuorum {
		return false // higher levels wait for replicas that were preempted, see awaitPreempted
	}
	now := time.Now()
	if p.deadline.At.Sub(now) < request.MinSharedTime || !c.sender.CanStartWrite(p.level) {
		return false
	}
	if u.trial.base.Version == follows && now.Sub(u.trial.at) <= maxTrialAge {
		return true
	}
	if c.hasRival(follows) {
		return false // another trial would probably be wasted too
	}
	local, meta, known := c.localRecord(u)
	return known && meta.Version == follows && u.try(local, meta)
}

// runShared executes the first round as part of a shared round. The error is that of runRound.
func (p *proposer) runShared(ctx context.Context, u *update, ballot version.Version) (decision, error) {
	s := &sharedUpdate{
		share:    share{record: u.trial.next, level: p.level, done: make(chan struct{})},
		update:   u,
		base:     u.trial.base,
		ballot:   ballot,
		deadline: p.deadline.At,
	}
	s.record.Version = ballot.DerivedFrom(s.base.Version)
	p.c.sharedUpdates.Enqueue(s)
	<-s.done
	if s.sent == nil {
		promises := p.adopt(s.promises.Follow(s.promiseIndex, opFor(true), quorum.LevelQuorum))
		return p.finishRound(ctx, &promises, ballot, s.base.Version)
	}
	next := decision{current: s.record.Meta(), changed: true, writes: true, written: s.record, decided: s.decided}
	if !s.isStored {
		var err error
		next.receipt, err = p.followAccept(ctx, s)
		return next, err
	}
	if !s.sent.HasLocalAck() {
		p.proposed = append(p.proposed, s.record.Version)
	}
	p.c.replica.Conflicts.RecordMajority(s.record.Version)
	next.receipt = s.sent.Receipt(s.record.Version)
	return next, nil
}

// followAccept finishes phase 2 for a record that a shared round has sent. Replicas may have accepted the
// record, so later rounds must propose it again instead of calling the update again.
func (p *proposer) followAccept(ctx context.Context, s *sharedUpdate) (kv.Receipt, error) {
	p.next = s.record
	p.base = s.base.Version
	p.lastCurrent = s.base.Version
	p.addsData = s.record.Meta().AddsData(s.base)
	promises := p.adopt(s.promises.Snapshot()) // the record was not checked against later promises
	w := write{Request: p.adopt(s.follow()), c: p.c, record: s.record}
	defer w.Stop()
	w.TransferTime = kv.TransferTime(len(w.record.Value))
	receipt, err := p.awaitAccepted(ctx, &promises, s.ballot, &w, true)
	p.release(&promises, s.ballot, false)
	return receipt, err
}

// runUpdateRound prepares the ballots of a batch, and sends the records whose trials used the current
// record. The other proposers continue on their own as soon as that is known.
func (c *Coordinator) runUpdateRound(batch []*sharedUpdate, t *request.Turn) {
	requests := make([]kv.PromiseRequest, len(batch))
	hasRival := false
	for i, s := range batch {
		requests[i] = kv.PromiseRequest{Key: s.record.Key, Version: s.ballot}
		hasRival = hasRival || c.hasRival(s.base.Version)
	}
	skipsSlow := c.sender.HasSlowMember()
	promises := c.sender.PrepareAll(requests, request.PrepareOptions{AskAll: hasRival, SkipsSlow: skipsSlow})
	decided := time.Now()
	options := request.WriteOptions{Turn: t}
	confirmed := batch[:0]
	shares := make([]*share, 0, len(batch))
	for i, s := range batch {
		s.promises = promises
		s.promiseIndex = i
		s.decided = decided
		if !promises.IsPromised(i, s.base) || c.replica.MayBeExpired(s.base.Ends) || !s.update.confirmTrial() {
			close(s.done)
			continue
		}
		if options.Until.IsZero() || s.deadline.Before(options.Until) {
			options.Until = s.deadline
		}
		if skipsSlow {
			s.level = quorum.LevelQuorum // slow members still get the record
		}
		confirmed = append(confirmed, s)
		shares = append(shares, &s.share)
	}
	sent := c.sendShares(shares, options)
	releases := make([]kv.PromiseRequest, 0, len(confirmed))
	for _, s := range confirmed {
		// After a roster change, the replicas that promised may no longer be a majority.
		s.isStored = s.isStored && sent.HasSameView(promises)
		if s.isStored {
			releases = append(releases, kv.PromiseRequest{Key: s.record.Key, Version: s.ballot, Releases: true})
		}
	}
	if len(releases) > 0 {
		promises.Release(releases)
	}
	for _, s := range confirmed {
		close(s.done)
	}
}
