package roster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// Send prepares a message for several recipients. The returned function sends it to the ledger of
// node id and returns the reply.
type Send func(m Message) func(ctx context.Context, id string) (Reply, error)

// ErrNoMajority is returned by Change if ctx is done before a majority of the roster in force has
// accepted the change. The change may still take effect, because another node may complete it.
var ErrNoMajority = errors.New("no majority accepted the change")

// Change runs the Paxos proposer. It calls want with the roster in force, proposes the resulting
// change, and repeats until want returns false and no change is pending. Along the way it completes
// changes that other nodes have started. It returns an error that wraps ErrNoMajority if ctx is
// done first, or the error of the local ledger.
//
// The functions that send returns are called concurrently, and only for other nodes. They must
// return when their context is done.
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
		// A random backoff lets one of several competing proposers win.
		pause := time.Duration(10+rand.IntN(100)) * time.Millisecond
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ErrNoMajority, err)
		case <-time.After(pause):
		}
	}
}

// errRefused means that one attempt got no majority. A retry may succeed.
var errRefused = errors.New("refused")

// errImplausibleBallot is returned for a ballot that no correct proposer can have reached.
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
		return nil // the pending change has taken effect meanwhile
	}
	m.Next = &next
	m.Want = Change{}
	if _, err = l.requestMajority(ctx, send, base, m); err != nil {
		return err
	}
	if !next.Has(l.cfg.Self) && l.cfg.BeforeRemoval != nil && !l.cfg.BeforeRemoval(ctx, next) {
		return fmt.Errorf("%w: no member has confirmed the decision", errRefused)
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

// requestMajority sends m to all members of base, and returns the positive replies as soon as they
// form a majority. The local ledger votes first. Its promise is durable, so this node never reuses
// a ballot for the same base.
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
	// The buffer has room for all replies, so that late senders do not block.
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
			promised := a.reply.Promised.Round
			missing = append(missing, fmt.Errorf("%s: rejected, having promised round %d", a.id, promised))
		case a.reply.From.Roster.Hash() != m.Base:
			// Ballots are unique only per base, so this vote does not count.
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

// mergeReply merges the knowledge and the promised round of a reply, even a negative one. If err is
// not nil, there is no reply, and mergeReply returns err.
func (l *Ledger) mergeReply(r Reply, err error) error {
	if err != nil {
		return err
	}
	if err := l.Merge(r.From); err != nil {
		return err
	}
	return l.observeRound(r.Promised.Round)
}

// maxRoundJump is the amount by which a ballot may exceed all earlier ones. Proposers increase
// rounds by one, so they never come close. The limit keeps a few corrupt ballots from exhausting
// the numbers, after which no change would be possible.
const maxRoundJump = 1 << 32

// observeRound records a round, so that this node's next ballot is higher. It returns an error for
// a round that exceeds maxRoundJump, but still advances by that amount, so that ledgers with very
// different rounds converge.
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
