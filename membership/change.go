package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// changeTimeout limits how long this node tries to get a majority for one roster change.
const changeTimeout = 5 * time.Second

// proposer gets a majority for a roster change, and spreads the result.
type proposer struct {
	*env
	view      proposerView
	messenger *messenger
}

// proposerView is the part of a Membership that proposer uses.
type proposerView interface {
	Address(id string) (string, bool)
	Snapshot() *Snapshot
	isSynced() bool
	mergeUpdateOrLog(n rosterUpdate)
	rosterUpdate() rosterUpdate
}

// checkCanChange returns an error if this node cannot propose a change of the roster now.
func (p *proposer) checkCanChange() error {
	s := p.view.Snapshot()
	if !s.Joined() {
		return fmt.Errorf("%w: %w: this node is still joining", ErrNoMajority, ErrMinority)
	}
	if alive := s.Alive(); alive <= s.Known()/2 {
		return fmt.Errorf("%w: %w: %d of %d", ErrNoMajority, ErrMinority, alive, s.Known())
	}
	if !p.view.isSynced() {
		return fmt.Errorf("%w: %w: this node", ErrNoMajority, ErrNotSynced)
	}
	return nil
}

// changeRoster proposes the changes that want returns until it returns false, and then sends the
// new roster to the other nodes. See roster.Ledger.Change.
func (p *proposer) changeRoster(ctx context.Context, want func(roster.Roster) (roster.Change, bool)) error {
	if err := p.checkCanChange(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	before := p.ledger.Roster()
	err := p.ledger.Change(ctx, p.prepareProposal, want)
	if now := p.ledger.Roster(); !now.Equal(before) {
		p.logger.Info("roster changed", "members", len(now.Members()), "removed", len(now.Removed))
		p.pushUpdate(ctx)
	}
	if errors.Is(err, roster.ErrNoMajority) {
		return fmt.Errorf("%w: %w", ErrNoMajority, err)
	}
	return err
}

// prepareProposal implements roster.Send. It encodes the message once for all recipients.
func (p *proposer) prepareProposal(request roster.Message) func(context.Context, string) (roster.Reply, error) {
	encoded, encodeErr := json.Marshal(message{Agree: &request})
	return func(ctx context.Context, id string) (roster.Reply, error) {
		address, known := p.view.Address(id)
		if !known {
			return roster.Reply{}, errors.New("address is unknown")
		}
		if encodeErr != nil {
			return roster.Reply{}, encodeErr
		}
		a, err := p.messenger.callEncoded(ctx, id, address, encoded)
		if err != nil {
			return roster.Reply{}, err
		}
		if a.Agree == nil {
			return roster.Reply{}, errors.New("empty response")
		}
		return *a.Agree, nil
	}
}

// pushUpdate exchanges the roster with all live nodes, including learners, which is faster than
// waiting for gossip. It returns the number of other members that are known to have the roster
// afterwards.
func (p *proposer) pushUpdate(ctx context.Context) (informed int32) {
	return p.push(ctx, p.view.rosterUpdate(), p.ledger.Stamp())
}

// pushRoster is like pushUpdate for a decided roster that this node has not saved yet. It reports whether
// another member has it afterwards.
func (p *proposer) pushRoster(ctx context.Context, r roster.Roster) (isKnown bool) {
	return p.push(ctx, rosterUpdate{Knowledge: roster.Knowledge{Roster: r}}, r.Hash()) > 0
}

func (p *proposer) push(ctx context.Context, n rosterUpdate, stamp string) (informed int32) {
	encoded, err := json.Marshal(message{Update: &n, Stamp: stamp})
	if err != nil {
		p.logger.Error("cannot encode roster update", "error", err)
		return 0
	}
	var count atomic.Int32
	forAll(p.view.Snapshot().Members, func(member Member) {
		// A removed node also tries the nodes that are not live. A node that knows of the removal
		// rejects all its requests, and so appears unresponsive.
		if member.ID == p.cfg.ID || !member.Live && !n.Knowledge.Roster.HasRemoved(p.cfg.ID) {
			return
		}
		a, err := p.messenger.callEncoded(ctx, member.ID, member.Address, encoded)
		if err != nil || a.Update == nil && !a.Same {
			return
		}
		if a.Update != nil {
			p.view.mergeUpdateOrLog(*a.Update)
		}
		if member.Counted && (a.Same || a.Update.Knowledge.Roster.Contains(n.Knowledge.Roster)) {
			count.Add(1)
		}
	})
	return count.Load()
}
