package roster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// Send prepares a message, which goes to several nodes. The function that it returns sends the
// message to the ledger of node id and returns the reply.
type Send func(m Message) func(ctx context.Context, id string) (Reply, error)

// ErrNoMajority is returned by Change if ctx ended before a majority of the roster in force had
// accepted the change. The change may still come into force, because another node may complete it.
var ErrNoMajority = errors.New("no majority accepted the change")

// Change proposes the change that want returns, until it is in force, and also completes any other
// change that it finds in progress. It calls want with each roster that comes into force; want
// returns false once there is nothing left to do. Then Change returns nil. It returns an error that
// wraps ErrNoMajority when ctx ends, or the error of the ledger.
//
// The functions that send returns are called concurrently, for other nodes only, and must return
// when their context ends.
func (l *Ledger) Change(ctx context.Context, send Send, want func(Roster) (Change, bool)) error {
	for {
		base := l.Roster()
		change, wanted := want(base)
		if !wanted {
			if !l.Pending() {
				return nil
			}
			change = Change{}
		}
		if !base.Has(l.cfg.Self) {
			return fmt.Errorf("%w: only members can propose changes", ErrBadChange)
		}
		err := l.decide(ctx, send, base, change)
		if err == nil {
			continue
		}
		if !errors.Is(err, errRefused) {
			return err
		}
		// Random, so that competing proposers separate.
		pause := time.Duration(10+rand.IntN(100)) * time.Millisecond
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ErrNoMajority, err)
		case <-time.After(pause):
		}
	}
}

// errRefused means that this attempt got no majority. The next one may succeed.
var errRefused = errors.New("refused")

// errImplausibleBallot is for a ballot that no correct proposer can have reached.
var errImplausibleBallot = errors.New("implausible ballot")

// decide runs both phases of Paxos, with one ballot, to decide which roster follows base.
func (l *Ledger) decide(ctx context.Context, send Send, base Roster, change Change) error {
	m := Message{From: l.Knowledge(), Base: base.Hash(), Ballot: l.nextBallot(), Want: change}
	promises, err := l.requestMajority(ctx, send, base, m)
	if err != nil {
		return err
	}
	next, found := accepted(promises)
	switch rosters := l.Rosters(); {
	case found:
	case change != (Change{}):
		if next, err = base.With(change); err != nil {
			return err
		}
	case len(rosters) > 1: // some node has accepted a change
		next = rosters[1]
	default:
		return nil // the change has come into force meanwhile
	}
	m.Next = &next
	m.Want = Change{}
	if _, err = l.requestMajority(ctx, send, base, m); err != nil {
		return err
	}
	return l.Merge(Knowledge{Roster: next})
}

// accepted returns the roster that was accepted under the highest ballot.
func accepted(promises []Reply) (next Roster, found bool) {
	var highest Ballot
	for _, p := range promises {
		if p.From.Accepted != nil && (!found || p.Ballot.compare(highest) > 0) {
			next = *p.From.Accepted
			highest = p.Ballot
			found = true
		}
	}
	return next, found
}

// requestMajority sends m to all members of base and returns the positive replies as soon as they
// are a majority. The ledger of this node answers first: what it promises there is durable, so this
// node never uses a ballot twice.
func (l *Ledger) requestMajority(ctx context.Context, send Send, base Roster, m Message) (yes []Reply, err error) {
	own, err := l.Answer(m)
	if err != nil {
		return nil, err
	}
	if !own.OK {
		return nil, fmt.Errorf("%w by this node", errRefused)
	}
	members := base.Members()
	yes = append(yes, own)
	// With space for all, so that late answers do not block.
	answers := make(chan answer, len(members))
	sendTo := send(m)
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	var senders sync.WaitGroup
	defer senders.Wait()
	defer cancel()
	for _, id := range members {
		if id != l.cfg.Self {
			senders.Go(func() {
				r, err := sendTo(ctx, id)
				answers <- answer{id, r, err}
			})
		}
	}
	var missing []error
	for n := 1; len(yes) <= len(members)/2; n++ {
		if n == len(members) {
			return nil, errors.Join(append(missing, errRefused)...)
		}
		a := <-answers
		switch err := l.mergeReply(a.reply, a.err); {
		case err != nil:
			missing = append(missing, fmt.Errorf("%s: %w", a.id, err))
		case !a.reply.OK:
			missing = append(missing, fmt.Errorf("%s: rejected, having promised round %d", a.id, a.reply.Promised.Round))
		case a.reply.From.Roster.Hash() != m.Base:
			// Its vote is for another base, for whatever reason.
			missing = append(missing, fmt.Errorf("%s: voted on the successor of a different roster", a.id))
		default:
			yes = append(yes, a.reply)
		}
	}
	return yes, nil
}

type answer struct {
	id    string
	reply Reply
	err   error
}

// mergeReply merges what a reply says about the roster, whether it is positive or not.
func (l *Ledger) mergeReply(r Reply, err error) error {
	if err != nil {
		return err
	}
	if err := l.Merge(r.From); err != nil {
		return err
	}
	return l.observeRound(r.Promised.Round)
}

// maxRoundJump is by how much a ballot may exceed all earlier ones. Proposers increase ballots by
// one, so it is far more than they reach. And it is small enough that a few absurd ballots cannot
// use up all numbers, after which no change would be possible any more.
const maxRoundJump = 1 << 32

// observeRound records a round, so that this node uses a higher one next. A round that is too high
// is an error, but the ledger still advances by maxRoundJump, so that ledgers with very different
// rounds converge.
func (l *Ledger) observeRound(round uint64) error {
	for {
		hint := l.round.Load()
		highest := max(hint, l.known.Load().Promised.Round)
		if round <= highest {
			return nil
		}
		followed := highest + min(round-highest, maxRoundJump)
		if !l.round.CompareAndSwap(hint, followed) {
			continue
		}
		if followed < round {
			return fmt.Errorf("%w: round %d is far above %d", errImplausibleBallot, round, highest)
		}
		return nil
	}
}

// nextBallot returns a ballot above all that this node has promised or observed.
func (l *Ledger) nextBallot() Ballot {
	return Ballot{Round: max(l.round.Load(), l.known.Load().Promised.Round) + 1, Node: l.cfg.Self}
}
