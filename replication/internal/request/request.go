package request

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// The operations, as QuorumError and logs name them.
const (
	OpPut    = "put"
	OpDelete = "delete"
	// OpUpdate writes a value or deletes one, which is not known at the start.
	OpUpdate = "update"
	OpGet    = "get"
	OpList   = "list"
	// OpBackup and OpRestore are requests for all keys.
	OpBackup  = "backup"
	OpRestore = "restore"
)

// Request is one client's request to the replicas. It belongs to the goroutine that serves the
// client; the calls that it starts only deliver replies to its inbox.
type Request struct {
	sender *Sender
	Op     string
	read   bool
	// hedges: the request asks one more replica when one is late. hedge: it should do so now.
	hedges, hedge bool
	// prefersNearest makes the request ask peers in the order of their latency.
	prefersNearest bool
	// RequireLocal: this node must take part.
	RequireLocal bool

	Level quorum.Level
	Self  string
	// Votes has one for each replica that may be asked: all members, learners included, as of the
	// start, with the same indexes. A member that was added later is not asked and does not count.
	Votes []Vote
	// view is the View as of the last call of Quorum, began that of the start.
	view, began *quorum.View
	stamp       *Stamp // of a write, until isProbing has found that it was sent
	inbox       *inbox // made for the first call

	TransferTime time.Duration // how much longer it may take because of a large value, see kv.More
	Began        time.Time     // zero before Start
	Deadline     Deadline
	// SendUntil is when the last call of the request ends, even to replicas that the client does not
	// wait for; zero: StragglerTimeout after that call was sent.
	SendUntil time.Time
	timer     *time.Timer // fires at wake, once there is something to wait for
	wake      time.Time
	notBefore time.Time // the earliest wake, see probeCheck
}

// Deadline is when a request ends, by the monotonic clock and by the wall clock: the monotonic one
// may stand still while the machine sleeps.
type Deadline struct{ At, Wall time.Time }

func (d Deadline) add(more time.Duration) Deadline { return Deadline{d.At.Add(more), d.Wall.Add(more)} }

// DeadlineIn returns the deadline that is d from now.
func (s *Sender) DeadlineIn(d time.Duration) Deadline {
	return Deadline{time.Now(), s.Replica.Now()}.add(d)
}

// Reply is the result of a call to one replica.
type Reply struct {
	vote    int     // the index of the replica in Request.Votes
	Current kv.Meta // what the replica has of the key
	// Record is the record that Current describes, if the call fetched it.
	Record *kv.Record
	// Sent is the record that the replica was sent, if there was one. MaybeDuplicated: it may have
	// been sent twice.
	Sent            *kv.Record
	MaybeDuplicated bool
	// Unsent is true if the record was sent to no replica, because its probe failed.
	Unsent   bool
	Stretch  *kv.Stretch  // of a call for a list
	Seen     *seen.Set    // of a call for a backup; nil if it is that of this node
	Outcomes []kv.Outcome // of a call with the records of a restore
	Err      error
}

// isAck reports whether the reply is one more acknowledgement, so that it can wait for others.
func (r *Reply) isAck() bool {
	return r.Err == nil && !r.Unsent && (r.Sent == nil || r.Current.Version == r.Sent.Version)
}

// NewRequest returns a request that has asked no replica yet.
//
// A replica has already failed if its disk cannot take the write. So a level that needs it is
// refused before any other replica has stored anything.
func (s *Sender) NewRequest(op string, level quorum.Level) Request {
	view := s.Replica.Members.View()
	r := Request{
		sender: s, Op: op, read: op == OpGet || op == OpList || op == OpBackup, hedges: op == OpGet || op == OpList,
		prefersNearest: op == OpGet && (quorum.Rule{View: view, Level: level}).EffectiveLevel() == quorum.LevelQuorum,
		Level:          level, Self: view.Self, view: view, began: view,
		Votes: make([]Vote, len(view.Members)),
	}
	for i := range r.Votes {
		vote := &r.Votes[i]
		m := &view.Members[i]
		vote.ID = m.ID
		vote.index = i
		if !r.read {
			if err := s.Refusal(m, r.Self, op == OpDelete || op == OpUpdate); err != nil {
				vote.SetResult(err)
			}
		}
	}
	return r
}

// Quorum returns the quorum rule as of now. It has to be called again after each reply, which may
// have brought the news that the cluster has more members.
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
	return quorum.Rule{View: r.view, Level: r.Level, Read: r.read}
}

// Local returns the vote of this node, or one that is not in Votes if this node takes no part.
func (r *Request) Local() *Vote {
	if i := r.began.SelfIndex; i != quorum.NotFound {
		return &r.Votes[i]
	}
	return &Vote{ID: r.Self}
}

// VoteOf returns the vote of a member of the View that Quorum returned last, given its index there;
// nil if that member takes no part.
func (r *Request) VoteOf(member int) *Vote {
	if r.view != r.began { // other members may have other indexes
		member = r.began.IndexOf(r.view.Members[member].ID)
	}
	if member == quorum.NotFound {
		return nil
	}
	return &r.Votes[member]
}

// StateOf returns the state of a member's replica.
func (r *Request) StateOf(member int) quorum.VoteState {
	if vote := r.VoteOf(member); vote != nil {
		return vote.State
	}
	return quorum.NotAsked
}

// bestCase returns the state of a member's replica as if all were asked that can be.
func (r *Request) bestCase(q quorum.Rule, member int) quorum.VoteState {
	if state := r.StateOf(member); state != quorum.NotAsked || !q.CanAsk(member) {
		return state
	}
	return quorum.Pending
}

// canPass reports whether the request could succeed if all replicas were asked that can be.
func (r *Request) canPass() bool {
	q := r.Quorum()
	return q.Evaluate(func(member int) quorum.VoteState { return r.bestCase(q, member) }) != quorum.VoteLost
}

// Result returns whether the request has met its level or still can.
func (r *Request) Result() quorum.VoteResult {
	result := r.Quorum().Evaluate(r.StateOf)
	if r.RequireLocal {
		result = min(result, r.Local().State.Result())
	}
	return result
}

// Newest returns the vote of a replica with the newest record of those that took part, nil if none
// did.
func (r *Request) Newest() (newest *Vote) {
	for i := range r.Votes {
		if vote := &r.Votes[i]; vote.State == quorum.Acked && (newest == nil || vote.Current.Version.Compare(newest.Current.Version) > 0) {
			newest = vote
		}
	}
	return newest
}

// HasPending reports whether a replica is expected to answer.
func (r *Request) HasPending() bool {
	return slices.ContainsFunc(r.Votes, func(vote Vote) bool { return vote.State == quorum.Pending })
}

// IsCommitted reports whether a majority has reported that it has the record at v.
func (r *Request) IsCommitted(v version.Version) bool {
	return r.Quorum().HasMajority(func(member int) bool {
		vote := r.VoteOf(member)
		return vote != nil && vote.State == quorum.Acked && vote.Current.Version == v
	})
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

// IsWorthRetrying reports whether a request that missed its level can meet it by asking the
// preempted replicas again, with a higher version.
func (r *Request) IsWorthRetrying() bool { return r.ResultIf(quorum.Pending) >= quorum.VotePending }

// MayBeStored reports whether a replica may have stored the record that it was sent.
func (r *Request) MayBeStored() bool {
	return slices.ContainsFunc(r.Votes, func(vote Vote) bool {
		return vote.MaybeDuplicated || vote.WasReached() && !vote.IsPreempted()
	})
}

// Start sets the deadline, counted from now.
func (r *Request) Start() {
	r.Began = time.Now()
	r.Deadline = Deadline{r.Began, r.sender.Replica.Now()}.add(kv.DefaultTimeout + r.TransferTime)
}

// IsOver reports whether the deadline was so long ago, or longer, by either clock. Replies that
// waited while the machine slept are read all the same, but what they report may be outdated.
func (r *Request) IsOver(by time.Duration) bool {
	return time.Since(r.Deadline.At) >= by || r.sender.Replica.Now().Sub(r.Deadline.Wall) >= by
}

// ExtendDeadline adds the time that it takes to transfer so many bytes of a value, and returns it.
func (r *Request) ExtendDeadline(bytes int) time.Duration {
	more := kv.More(bytes)
	r.Deadline = r.Deadline.add(more)
	return more
}

// Stop releases the timer, and ends those calls under way that have no use without the request.
// Others go on.
func (r *Request) Stop() {
	if r.timer != nil {
		r.timer.Stop()
		r.sender.timers.Put(r.timer)
	}
	for i := range r.Votes {
		if call := r.Votes[i].Call; call != nil {
			call.Leave(errLeft)
		}
	}
}

// errLeft ends calls under way when their request has ended.
var errLeft = errors.New("the request has finished")

// Receipt returns which replicas took part so far.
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
		} else if !m.Live || state == quorum.Failed || state == quorum.Silent {
			receipt.Missing = append(receipt.Missing, cmp.Or(m.Name, m.ID))
		}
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
	var worst quorum.Tally // that of the roster where the result is worst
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
		if vote.Err != nil {
			e.Causes = append(e.Causes, kv.Cause{ID: vote.ID, Name: quorum.NameOf(q.View, vote.ID), Self: vote.ID == r.Self, Err: vote.Err})
		}
	}
	return e
}

// CheckStart returns nil if a request that has asked no replica yet may start. The error wraps
// ErrBadLevel or ErrNotReady, or is a *QuorumError.
func (r *Request) CheckStart() error {
	if err := r.Quorum().CheckReady(); err != nil {
		return fmt.Errorf("%s: %w", r.Op, err)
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
