package request

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// The names of the operations in a QuorumError and in logs.
const (
	OpPut    = "put"
	OpDelete = "delete"
	// OpUpdate may write a value or a tombstone. Which one is unknown when the request starts.
	OpUpdate = "update"
	OpGet    = "get"
	OpList   = "list"
	// OpBackup and OpRestore are requests for all keys.
	OpBackup  = "backup"
	OpRestore = "restore"
)

// Request tracks one client request across the replicas. It belongs to the goroutine that serves
// the client. The calls that it starts only deliver replies to its inbox.
type Request struct {
	sender *Sender
	Op     string
	read   bool
	// hedges is true if the request contacts one more replica when one is slow to reply.
	hedges bool
	// hedge is true if a hedged request is due now.
	hedge bool
	// prefersNearest makes the request contact peers in the order of their latency.
	prefersNearest bool
	// RequireLocal is true if this node must be one of the replicas that respond.
	RequireLocal bool
	// SkipsLagging is true while prepare messages are not sent to the members that paces.skipped has returned.
	SkipsLagging bool
	// ReadsOwnRecord makes a synced replica query itself too, although its reply does not count.
	ReadsOwnRecord bool
	lagging        []string // see quorum.Rule.Lagging
	// hasGrace limits the wait for the members beyond a majority, see grace.go.
	hasGrace bool
	// IsLastChance is true if another round might not find out whether the record took effect. Only
	// a majority of acknowledgements then starts the grace period, and rejections do not.
	IsLastChance bool
	// awaitsOwnDisk exempts this node from the grace period and from being skipped, so that a client
	// can read its write here at level one. In larger clusters, any three members meet the level.
	awaitsOwnDisk bool
	isPing        bool

	Level quorum.Level
	Self  string
	// Votes has one entry for each member at the start of the request, including learners, in the
	// order of that View. A member that is added later is not contacted and does not count.
	Votes []Vote
	// view is the View as of the last call of Quorum, and began is the View at the start.
	view, began *quorum.View
	inbox       *inbox // allocated by the first call

	TransferTime time.Duration // extra time for a large value, see kv.TransferTime
	Began        time.Time     // zero before Start
	Deadline     Deadline
	// SendUntil is when all calls of the request expire, including those that the client does not
	// wait for. If it is zero, each call expires kv.DefaultStragglerTimeout after it was sent.
	SendUntil time.Time
	timer     *time.Timer // fires at wake; nil until the request has to wait
	wake      time.Time
}

// Deadline is when a request stops waiting for replicas, by the monotonic clock and by the wall
// clock. The monotonic clock may stand still while the machine is suspended.
type Deadline struct{ At, Wall time.Time }

func (d Deadline) add(more time.Duration) Deadline {
	return Deadline{d.At.Add(more), d.Wall.Add(more)}
}

// DeadlineIn returns the deadline that is d from now.
func (s *Sender) DeadlineIn(d time.Duration) Deadline {
	return Deadline{time.Now(), s.Replica.Now()}.add(d)
}

// Reply is the result of a call to one replica.
type Reply struct {
	vote    int     // the index of the replica in Request.Votes
	Current kv.Meta // the replica's record of the key
	// Record is the record that Current describes, if the call fetched it.
	Record *kv.Record
	// Sent is the record that was sent to the replica, if any. MaybeDuplicated is true if it may
	// have been sent twice.
	Sent            *kv.Record
	MaybeDuplicated bool
	Range           *kv.RangeResult // for a list
	Seen            *seen.Set       // for a backup; nil if it equals this node's seen set
	Outcomes        []kv.Outcome    // for a call with several keys or records
	Err             error
}

// isAck reports whether the reply is a plain acknowledgement, which need not be handled
// immediately.
func (r *Reply) isAck() bool {
	return r.Err == nil && (r.Sent == nil || r.Current.Version == r.Sent.Version)
}

// NewRequest returns a request that has not contacted any replica yet.
//
// Replicas whose disks cannot store a write count as failed from the start. A level that needs them
// is therefore rejected before any other replica has stored the write.
func (s *Sender) NewRequest(op string, level quorum.Level) Request {
	return s.newRequestIn(s.Replica.Members.View(), op, level)
}

// newRequestIn is NewRequest for a request that began in the given View.
func (s *Sender) newRequestIn(view *quorum.View, op string, level quorum.Level) Request {
	effective := quorum.Rule{View: view, Level: level}.EffectiveLevel()
	r := Request{
		sender:         s,
		Op:             op,
		read:           op == OpGet || op == OpList || op == OpBackup,
		hedges:         op == OpGet || op == OpList,
		prefersNearest: op == OpGet && effective == quorum.LevelQuorum,
		hasGrace:       level.AcceptsMajority() && op != OpBackup,
		Level:          level,
		Self:           view.Self,
		view:           view,
		began:          view,
		Votes:          make([]Vote, len(view.Members)),
	}
	r.lagging = s.paces.skipped(view, r.read)
	r.SkipsLagging = len(r.lagging) > 0
	r.awaitsOwnDisk = !r.read && effective == quorum.LevelDefault && len(view.Indexes[0]) == 3 && view.InForce(r.Self)
	for i := range r.Votes {
		vote := &r.Votes[i]
		m := &view.Members[i]
		vote.ID = m.ID
		vote.index = i
		vote.IsBystander = m.Replica && view.IsOtherReplica(m.ID)
		if !r.read {
			if err := s.WriteError(m, r.Self, op == OpDelete || op == OpUpdate); err != nil {
				vote.SetResult(err)
			}
		}
	}
	return r
}

// SetPatient makes the request wait for slow members as if its level needed them. It must precede
// the first call.
func (r *Request) SetPatient() {
	r.hasGrace = false
	r.SkipsLagging = false
}

// Quorum returns the quorum rule for the current View. Call it again after each reply, which may
// have revealed a roster change.
func (r *Request) Quorum() quorum.Rule {
	if view := r.sender.Replica.Members.View(); view != r.view {
		before := r.view
		r.view = view
		for i := range r.Votes {
			if vote := &r.Votes[i]; view.Counts(vote.ID) && !before.Counts(vote.ID) && r.Op != OpRestore {
				vote.promote()
			}
		}
	}
	return quorum.Rule{View: r.view, Level: r.Level, Read: r.read, Lagging: r.lagging}
}

// Local returns the vote of this node. If this node is not a member, the vote is not one of Votes.
func (r *Request) Local() *Vote {
	if i := r.began.SelfIndex; i != quorum.NotFound {
		return &r.Votes[i]
	}
	return &Vote{ID: r.Self}
}

// VoteOf returns the vote of the member with the given index in the View that Quorum last returned,
// or nil if that member is not part of the request.
func (r *Request) VoteOf(member int) *Vote {
	if r.view != r.began { // the indexes may have changed
		member = r.began.IndexOf(r.view.Members[member].ID)
	}
	if member == quorum.NotFound {
		return nil
	}
	return &r.Votes[member]
}

// voteByID returns the vote of a node, or nil if that node is not part of the request.
func (r *Request) voteByID(id string) *Vote {
	if i := r.began.IndexOf(id); i != quorum.NotFound {
		return &r.Votes[i]
	}
	return nil
}

// StateOf returns the state of a member's replica.
func (r *Request) StateOf(member int) quorum.VoteState {
	if vote := r.VoteOf(member); vote != nil {
		return vote.State
	}
	return quorum.NotAsked
}

// bestCase returns the state of a member's replica, assuming that every available replica has been
// contacted.
func (r *Request) bestCase(q quorum.Rule, member int) quorum.VoteState {
	if state := r.StateOf(member); state != quorum.NotAsked || !r.isAskable(q, member) {
		return state
	}
	return quorum.Pending
}

// canPass reports whether the request could succeed if it contacted every available replica.
func (r *Request) canPass() bool {
	q := r.Quorum()
	return q.Evaluate(func(member int) quorum.VoteState { return r.bestCase(q, member) }) != quorum.VoteLost
}

// Result returns whether the request has met its level or still can.
func (r *Request) Result() quorum.VoteResult {
	result := r.Quorum().Evaluate(r.StateOf)
	if r.RequireLocal || r.awaitsOwnDisk && r.Local().State == quorum.Pending {
		result = min(result, r.Local().State.Result())
	}
	return result
}

// Newest returns the acknowledged vote with the newest record, or nil if no replica has
// acknowledged.
func (r *Request) Newest() (newest *Vote) {
	for i := range r.Votes {
		vote := &r.Votes[i]
		if vote.State != quorum.Acked {
			continue
		}
		if newest == nil || vote.Current.Version.Compare(newest.Current.Version) > 0 {
			newest = vote
		}
	}
	return newest
}

// HasPending reports whether a reply is still expected from some node other than a bystander.
func (r *Request) HasPending() bool {
	isAwaited := func(vote Vote) bool { return vote.State == quorum.Pending && !vote.IsBystander }
	return slices.ContainsFunc(r.Votes, isAwaited)
}

// IsStoredAt reports whether the replicas that have reported the record at v are a majority, and
// meet the given explicit level.
func (r *Request) IsStoredAt(level quorum.Level, v version.Version) bool {
	q := quorum.Rule{View: r.Quorum().View, Level: level}
	if q.CheckMajority() != nil { // the roster has grown
		q.Level = quorum.LevelQuorum
	}
	return q.Evaluate(func(member int) quorum.VoteState {
		if vote := r.VoteOf(member); vote != nil && vote.Current.Version == v {
			return vote.State
		}
		return quorum.Failed
	}) == quorum.VoteWon
}

// ResultIf returns Result as if the preempted replicas had the given state.
func (r *Request) ResultIf(preempted quorum.VoteState) quorum.VoteResult {
	return r.Quorum().Evaluate(func(member int) quorum.VoteState {
		if vote := r.VoteOf(member); vote != nil && vote.IsPreempted() {
			return preempted
		}
		return r.StateOf(member)
	})
}

// IsWorthRetrying reports whether a request that missed its level can meet it by retrying the
// preempted replicas with a higher version.
func (r *Request) IsWorthRetrying() bool { return r.ResultIf(quorum.Pending) >= quorum.VotePending }

// MayBeStored reports whether a replica may have stored the record that it was sent.
func (r *Request) MayBeStored() bool {
	return slices.ContainsFunc(r.Votes, func(vote Vote) bool {
		return vote.MaybeDuplicated || vote.WasReached() && !vote.IsPreempted()
	})
}

// Start starts the timeout for the replicas.
func (r *Request) Start() {
	r.Began = time.Now()
	r.Deadline = Deadline{r.Began, r.sender.Replica.Now()}.add(kv.DefaultTimeout + r.TransferTime)
}

// IsPastDeadline reports whether the deadline has passed by at least the given duration, on either clock.
// Replies that were buffered while the machine was suspended are still read, but may be stale.
func (r *Request) IsPastDeadline(by time.Duration) bool {
	return time.Since(r.Deadline.At) >= by || r.sender.Replica.Now().Sub(r.Deadline.Wall) >= by
}

// ExtendDeadline extends the deadline by the transfer time of a value of the given size, and
// returns that time.
func (r *Request) ExtendDeadline(bytes int) time.Duration {
	more := kv.TransferTime(bytes)
	r.Deadline = r.Deadline.add(more)
	return more
}

// Stop releases the timer and cancels the calls that are useless without the request. Writes
// continue.
func (r *Request) Stop() {
	if r.timer != nil {
		r.timer.Stop()
		r.sender.timers.Put(r.timer)
	}
	for i := range r.Votes {
		if call := r.Votes[i].Call; call != nil {
			call.Cancel(errLeft)
		}
	}
}

// errLeft is the error of a call that was cancelled because its request has finished.
var errLeft = errors.New("the request has finished")

// Receipt describes which replicas have acknowledged the request so far.
func (r *Request) Receipt(v version.Version) kv.Receipt {
	q := r.Quorum()
	receipt := kv.Receipt{Version: v, N: len(q.Indexes[0])}
	for i, member := range q.Indexes[0] {
		if member == quorum.NotFound {
			receipt.Missing = append(receipt.Missing, q.LevelRosters()[0][i])
			continue
		}
		state := r.StateOf(member)
		m := &q.Members[member]
		if state == quorum.Acked {
			receipt.Acks++
		} else if !m.Live || state == quorum.Failed || state == quorum.Overdue {
			receipt.Missing = append(receipt.Missing, cmp.Or(m.Name, m.ID))
		}
	}
	if q.UsesOwnCopy() && r.read && r.Level == quorum.LevelOne && r.Local().State == quorum.Acked {
		receipt.Acks = max(1, receipt.Acks)
	}
	slices.Sort(receipt.Missing)
	return receipt
}

// HoldersReceipt is Receipt, but counts only the replicas that have reported the record at v.
func (r *Request) HoldersReceipt(v version.Version) kv.Receipt {
	receipt := r.Receipt(v)
	for _, member := range r.Quorum().Indexes[0] {
		if member != quorum.NotFound && r.StateOf(member) == quorum.Acked && r.VoteOf(member).Current.Version != v {
			receipt.Acks--
		}
	}
	return receipt
}

// QuorumError returns the error for a level that was not met. written is empty for reads. err is
// nil, or an error of AwaitReply.
func (r *Request) QuorumError(written kv.Written, err error) *kv.QuorumError {
	if errors.Is(err, errDeadline) {
		err = nil
	}
	q := r.Quorum()
	var worst quorum.Tally // of the roster with the worst result
	for i, roster := range q.Indexes {
		t := q.Tally(roster, func(member int) quorum.VoteState { return r.bestCase(q, member) })
		if i == 0 || t.Result() < worst.Result() {
			worst = t
		}
	}
	e := &kv.QuorumError{
		Op: r.Op, Need: worst.Need, Alive: worst.Alive, Known: worst.Known, Acks: worst.Acks,
		Written: written, Receipt: r.Receipt(version.Version{}), Err: err,
	}
	for _, vote := range r.Votes {
		if vote.Err != nil && !vote.IsBystander {
			name := quorum.NameOf(q.View, vote.ID)
			e.Causes = append(e.Causes, kv.Cause{ID: vote.ID, Name: name, Self: vote.ID == r.Self, Err: vote.Err})
		}
	}
	return e
}

// CheckStart returns nil if a new request may start. The error wraps ErrBadLevel or ErrNotReady, or
// is a *QuorumError.
func (r *Request) CheckStart() error {
	if err := r.Quorum().CheckReady(); err != nil {
		return &OpError{Op: r.Op, Err: err}
	}
	// A node with a failed disk must not coordinate writes, because it cannot store which dots it has
	// used. For reads Local has no error yet.
	if r.canPass() && !errors.Is(r.Local().Err, kv.ErrReadOnly) {
		return nil
	}
	if r.read {
		return r.QuorumError("", nil)
	}
	return r.QuorumError(kv.WrittenNo, nil)
}

// CanStartWrite reports whether CheckStart would accept any write at the given level, because enough
// members are live and all their disks have space. It is much cheaper than a Request.
func (s *Sender) CanStartWrite(level quorum.Level) bool {
	q := quorum.Rule{View: s.Replica.Members.View(), Level: level}
	if q.CheckReady() != nil {
		return false
	}
	for i := range q.Members {
		if m := &q.Members[i]; s.WriteError(m, q.Self, false) != nil && !q.IsOtherReplica(m.ID) {
			return false
		}
	}
	bestCase := func(member int) quorum.VoteState {
		if q.CanAsk(member) {
			return quorum.Pending
		}
		return quorum.NotAsked
	}
	return q.Evaluate(bestCase) != quorum.VoteLost
}

// HasPreempted reports whether some replica was preempted, see Vote.IsPreempted.
func (r *Request) HasPreempted() bool {
	return slices.ContainsFunc(r.Votes, func(vote Vote) bool { return vote.IsPreempted() })
}
