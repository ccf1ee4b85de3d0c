package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// message is a request from one Membership to another. Exactly one field is set, besides Stamp,
// Claim, Duplicate, Rival, Sizing and Fill.
type message struct {
	// Agree is a request of a proposer of a roster.
	Agree *roster.Message `json:"agree,omitempty"`
	// Update has what the sender knows about the roster. The answer has one, too.
	Update *rosterUpdate `json:"news,omitempty"`
	// Stamp comes with Update. If the receiver has the same stamp after merging it, it answers with
	// Same instead of an Update.
	Stamp string `json:"stamp,omitempty"`
	// Self is what the sender says about itself, if gossip would be too slow. Its JSON name is from
	// when only stopping nodes sent it.
	Self *info `json:"stopping,omitempty"`
	// Ping requests only an answer.
	Ping bool `json:"ping,omitempty"`
	// Duplicate comes with Ping. It is an address that the sender was told to join, where a process
	// has the id of the receiver: the receiver itself, or one that runs on a copy of its data. Older
	// releases ignore it.
	Duplicate string `json:"duplicate,omitempty"`
	// Rival comes with Ping. It is the address of another process with the id of the receiver. The
	// sender refuses that process, unless the receiver gives way to it. Older releases ignore it.
	Rival string `json:"rival,omitempty"`
	// Sizing comes with Ping and requests answer.Sizing. Older releases ignore it.
	Sizing bool `json:"sizing,omitempty"`
	// Vote comes with Update and requests answer.Vote. Releases before 1.3.0 ignore it.
	Vote bool `json:"vote,omitempty"`
	// ClusterName comes with Ping. A receiver with a different Config.Cluster only responds with
	// answer.OtherName. Releases before 1.3.0 ignore it.
	ClusterName string `json:"cluster_name,omitempty"`
	// Claim comes with Update to a process with the node id of the sender. Older releases ignore it.
	Claim *claim `json:"claim,omitempty"`
	// Reach is a node id. The answer says whether the receiver reaches that node.
	Reach string `json:"reach,omitempty"`
	// Fill is padding that makes the message, and the answer, large. It may come with any field.
	Fill string `json:"fill,omitempty"`
}

// answer is the answer to a message.
type answer struct {
	Agree  *roster.Reply `json:"agree,omitempty"`
	Update *rosterUpdate `json:"news,omitempty"`
	// Same reports that the sender of the message has the same roster, see message.Stamp.
	Same bool `json:"same,omitempty"`
	// Claim answers Claim, unless the message came from this very process.
	Claim *claim `json:"claim,omitempty"`
	// Origin identifies the process that answers.
	Origin uint64 `json:"origin"`
	// Reached answers Reach.
	Reached bool `json:"reached,omitempty"`
	// Sizing answers Sizing.
	Sizing *sizing `json:"sizing,omitempty"`
	// Vote is the response to message.Vote.
	Vote *bootstrapVote `json:"vote,omitempty"`
	// OtherName reports that the responding node's cluster name is not message.ClusterName.
	OtherName bool `json:"other_name,omitempty"`
	// Fill repeats that of the message.
	Fill string `json:"fill,omitempty"`
}

// Hello identifies a node in each request to another.
type Hello struct {
	// ID is its node id. ClusterID is the id of its cluster, or "" while it is joining.
	ID, ClusterID string
	// Address is where others reach the node, according to itself.
	Address string
	// Origin is Config.Origin of its process.
	Origin uint64
}

// callTimeout limits a call from one Membership to another.
const callTimeout = time.Second

// Admit decides whether to serve requests of a node. It returns ErrRemoved if the node has left or
// was forgotten, ErrOtherCluster if it belongs to another cluster, and ErrDuplicateID if another
// live process has its id. To find that out, Admit may call that process, for at most half a
// second.
//
// A node of this cluster is enrolled by the time Admit returns nil, see Enroll. It may send a
// request before its gossip arrives. If it were not enrolled, this node could forget it. The node
// has the keys that it writes and reads here, and it could bring back a key that is deleted while
// it is away.
func (m *Membership) Admit(ctx context.Context, h Hello) error {
	s := m.Snapshot()
	switch {
	case m.ledger.Roster().HasRemoved(h.ID):
		return ErrRemoved
	case h.ClusterID != "" && s.ClusterID != "" && h.ClusterID != s.ClusterID:
		m.recordForeignNode(h.Address)
		return ErrOtherCluster
	}
	if err := m.admitProcess(ctx, h); err != nil {
		return err
	}
	if h.ClusterID == "" || h.ClusterID != s.ClusterID || m.ledger.Knowledge().HasEnrolled(h.ID) {
		return nil
	}
	return m.enrollIn(s.ClusterID, h.ID)
}

// Hello returns how this node identifies itself now.
func (m *Membership) Hello() Hello {
	return Hello{ID: m.cfg.ID, ClusterID: m.Snapshot().ClusterID, Address: m.address.Load().HostPort, Origin: m.cfg.Origin}
}

// admitProcess admits one process per node id. A node that has restarted has another origin. If it
// has the same address, it is the only process that can answer there; otherwise admitProcess calls
// the old one.
func (m *Membership) admitProcess(ctx context.Context, h Hello) error {
	if h.ID == m.cfg.ID {
		if h.Origin == m.cfg.Origin {
			return nil
		}
		return ErrDuplicateID
	}
	m.mu.Lock()
	p, known := m.peers[h.ID]
	var before peer
	if known {
		p.requestedAt = time.Now()
		before = *p
	}
	m.mu.Unlock()
	if !known || before.origin == h.Origin {
		return nil
	}
	if before.info.Address != h.Address {
		asking, cancel := context.WithTimeout(ctx, callTimeout/2)
		defer cancel()
		a, err := m.call(asking, h.ID, before.info.Address, message{Ping: true, Rival: h.Address})
		if err == nil && a.Origin != h.Origin {
			m.logger.Error("two processes have the same node id", "id", h.ID, "address", before.info.Address, "refused", h.Address)
			return ErrDuplicateID
		}
		if ctx.Err() != nil { // the caller has ended before the old process could answer
			return ctx.Err()
		}
	}
	m.update(func() {
		if p, known := m.peers[h.ID]; known {
			p.origin = h.Origin
			if validAddress(h.Address) == nil && p.info.Address != h.Address {
				m.infoChanges++
				// Gossip will say the same once it considers the old process dead.
				p.info.Address = h.Address
			}
		}
	})
	notify(m.discoverSignal)
	return nil
}

// HandleMessage answers a message from the Membership of node h. An error means that the message
// was refused or invalid.
func (m *Membership) HandleMessage(ctx context.Context, h Hello, b []byte) ([]byte, error) {
	var ask message
	if err := json.Unmarshal(b, &ask); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBadMessage, err)
	}
	if ask.countRequests() != 1 {
		return nil, fmt.Errorf("%w: it must contain exactly one request", ErrBadMessage)
	}
	if m.isEnding.Load() && (ask.Ping || ask.Claim != nil) {
		return nil, errEnding
	}
	if ask.ClusterName != "" && ask.ClusterName != m.cfg.Cluster {
		return json.Marshal(answer{Origin: m.cfg.Origin, OtherName: true})
	}
	if ask.Update == nil { // any node that looks for a cluster may ask for the roster
		if err := m.Admit(ctx, h); err != nil {
			return nil, err
		}
	}
	a := answer{Origin: m.cfg.Origin, Fill: ask.Fill}
	switch {
	case ask.Agree != nil:
		if !m.isSynced() {
			return nil, ErrNotSynced
		}
		if want := ask.Agree.Want; want.Remove != h.ID {
			if err := m.checkRemoval(ctx, want); err != nil {
				return nil, err
			}
		}
		reply, err := m.ledger.Answer(*ask.Agree)
		if err != nil {
			return nil, err
		}
		a.Agree = &reply
	case ask.Update != nil:
		if ask.Claim != nil {
			own, err := m.answerClaim(h, *ask.Claim)
			if err != nil {
				return nil, err
			}
			a.Claim = own
		}
		// That of another cluster is not merged, but answered, because the sender may want to join.
		m.mergeUpdateOrLog(*ask.Update)
		if a.Same = ask.Stamp != "" && ask.Stamp == m.Stamp(); !a.Same {
			n := m.rosterUpdate()
			a.Update = &n
		}
	case ask.Self != nil:
		if err := ask.Self.validate(m.cfg.Now()); err != nil {
			return nil, err
		}
		raw := string(ask.Self.encode()) // the same form as in gossip
		m.update(func() {
			if m.peers[h.ID] != nil {
				m.mergeInfo(h.ID, *ask.Self, raw)
			}
		})
	}
	if ask.Duplicate != "" {
		if err := validAddress(ask.Duplicate); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrBadMessage, err)
		}
		_ = m.resolveDuplicate(ctx, ask.Duplicate, true) // the sender needs no answer
	}
	if ask.Rival != "" && m.givesWayToRival(ctx, ask.Rival) {
		return nil, errEnding
	}
	if ask.Sizing {
		a.Sizing = m.ownSizing()
	}
	if ask.Vote {
		a.Vote = m.voteOnBootstrap()
	}
	a.Reached = ask.Reach != "" && m.canReach(ctx, ask.Reach)
	return json.Marshal(a)
}

// countRequests returns how many requests m has.
func (m message) countRequests() int {
	n := 0
	for _, set := range []bool{m.Agree != nil, m.Update != nil, m.Self != nil, m.Ping, m.Reach != ""} {
		if set {
			n++
		}
	}
	return n
}

// checkRemoval returns an error if the node that another member wants to remove is alive, as far as
// this node can tell. If only the connection between two members is cut, each of them may consider
// the other gone.
func (m *Membership) checkRemoval(ctx context.Context, want roster.Change) error {
	if want.Remove == "" {
		return nil
	}
	s := m.Snapshot()
	member, known := s.Member(want.Remove)
	if !known || m.isGone(member.ID) {
		return nil
	}
	// The proposer has asked all other members before, see isReplaced.
	if heir, found := s.Member(want.Add); found && replaces(heir, member, true) && !m.canReach(ctx, member.ID) {
		return nil
	}
	return fmt.Errorf("%w: %s is %s", ErrMemberAlive, member.Name, member.State)
}

// call sends a message to node id at address and returns its answer.
func (m *Membership) call(ctx context.Context, id, address string, ask message) (answer, error) {
	b, err := json.Marshal(ask)
	if err != nil {
		return answer{}, err
	}
	return m.callEncoded(ctx, id, address, b)
}

// callEncoded is call with an encoded message.
func (m *Membership) callEncoded(ctx context.Context, id, address string, message []byte) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	b, err := m.cfg.Link.Send(ctx, id, address, message)
	if err != nil {
		return answer{}, err
	}
	var a answer
	if err := json.Unmarshal(b, &a); err != nil {
		return answer{}, fmt.Errorf("invalid response from a member: %w", err)
	}
	return a, nil
}

// forAll calls do for each item at once, and returns when all calls have.
func forAll[T any](items []T, do func(T)) {
	var calls sync.WaitGroup
	for _, item := range items {
		calls.Go(func() { do(item) })
	}
	calls.Wait()
}

// Enroll makes node id known durably: as a learner, unless it is a learner or member already. It
// may wait for the disk. It returns ErrRemoved if the node has left or was forgotten, and
// ErrOtherCluster if this node has joined another cluster in the meantime. Any other error means
// that this node is in no cluster, or that the disk failed.
func (m *Membership) Enroll(id string) error { return m.enrollIn(m.ledger.Roster().Cluster, id) }

// enrollIn is Enroll for a node that was found to belong to the given cluster.
func (m *Membership) enrollIn(cluster, id string) error {
	switch err := m.ledger.Enroll(cluster, id); {
	case err != nil && m.ledger.Roster().HasRemoved(id):
		return ErrRemoved
	case errors.Is(err, roster.ErrOtherCluster):
		return ErrOtherCluster
	default:
		return err
	}
}

// Stamp returns a short text that changes whenever this node's knowledge of the roster does.
func (m *Membership) Stamp() string { return m.ledger.Stamp() }

// State returns everything that this node knows about the roster, for Merge on another node. The
// slice is shared and must not be changed.
func (m *Membership) State() []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := encodedUpdate{changes: m.ledger.Changes(), infoChanges: m.infoChanges}
	if m.encodedState.encoded != nil && m.encodedState.changes == now.changes && m.encodedState.infoChanges == now.infoChanges {
		return m.encodedState.encoded
	}
	b, err := json.Marshal(rosterUpdate{Knowledge: m.ledger.Knowledge(), Infos: encodeInfos(m.infos())})
	if err != nil {
		m.logger.Error("cannot encode state", "error", err)
		return nil
	}
	now.encoded = b
	m.encodedState = now
	return b
}

// Merge durably merges the result of State on another node. Snapshot shows the result when Merge
// returns. State of another cluster is ignored.
func (m *Membership) Merge(state []byte) error {
	var n rosterUpdate
	if err := json.Unmarshal(state, &n); err != nil {
		return fmt.Errorf("invalid state from another node: %w", err)
	}
	return m.mergeUpdate(n)
}

// mergeUpdate merges what another node knows, if it is of the same cluster. An error means that the
// update is invalid or could not be saved.
func (m *Membership) mergeUpdate(n rosterUpdate) error {
	switch err := m.ledger.Merge(n.Knowledge); {
	case errors.Is(err, roster.ErrOtherCluster):
		return nil
	case err != nil:
		return fmt.Errorf("merge the roster of another node: %w", err)
	}
	m.mergeInfos(n.Infos)
	return nil
}

// mergeUpdateOrLog is mergeUpdate for callers that cannot return the error.
func (m *Membership) mergeUpdateOrLog(n rosterUpdate) {
	if err := m.mergeUpdate(n); err != nil {
		m.logger.Warn("cannot merge roster update", "error", err)
	}
}
