package membership

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"
)

// This file implements the bootstrap rules for nodes with Config.ClusterSize or Config.JoinOnly.
// Such a node never concludes from a timeout that no cluster exists. See "Bootstrapping a cluster"
// in DESIGN.md.

// bootstrapVote is a node's response to another node that is about to bootstrap a cluster.
type bootstrapVote struct {
	// Objection is the reason why the responding node suspects that a cluster exists already, or
	// "".
	Objection string `json:"objection,omitempty"`
}

// errJoinOnly is the reason why a node with Config.JoinOnly does not bootstrap a cluster.
var errJoinOnly = errors.New("--join-only is set")

// guardsBootstrap reports whether the rules in this file apply instead of the timeouts in
// findCluster and bootstrapIfAlone.
func (c Config) guardsBootstrap() bool { return c.ClusterSize > 0 || c.JoinOnly }

// bootstrapIfUnanimous bootstraps a cluster if the rules in this file apply and allow it. Otherwise
// it returns what this node is waiting for. It returns nil if other rules apply, or if this node
// has found a cluster. result is the outcome of the current round of dialing.
func (m *Membership) bootstrapIfUnanimous(ctx context.Context, result dialResult) error {
	current := m.ledger.Roster()
	if !m.cfg.guardsBootstrap() || !current.IsZero() || m.knowsOfCluster() {
		return nil
	}
	hosts, others, orphans := m.joinCandidates(current)
	if len(hosts) > 0 || orphans {
		return nil
	}
	if err := m.checkBootstrap(others, result); err != nil {
		return err
	}
	polledAt := time.Now()
	if err := m.pollEmptyNodes(ctx, result); err != nil {
		return err
	}
	// If this process was paused, the other nodes may have bootstrapped a cluster without it.
	if time.Since(polledAt) > 3*callTimeout {
		return errors.New("the responses of the other nodes are out of date")
	}
	return m.bootstrap("enough empty nodes have met, and all seeds have responded", len(others)+1)
}

// checkBootstrap returns the reason why this node must not bootstrap a cluster, as far as gossip
// and the last round of dialing show. others are the ids of the other nodes without a cluster.
func (m *Membership) checkBootstrap(others []string, result dialResult) error {
	var reason error
	switch met := len(others) + 1; {
	case m.cfg.JoinOnly:
		reason = errJoinOnly
	case met < m.cfg.ClusterSize:
		reason = tooFewNodesError(met, m.cfg.ClusterSize)
	case result.problem != nil:
		return fmt.Errorf("a cluster may exist at a seed that has not responded: %w", result.problem)
	case !m.isSettled():
		return errors.New("more nodes may be starting")
	case m.chooseFounder(others) != m.cfg.ID:
		founder, _ := m.peerOf(m.chooseFounder(others))
		return fmt.Errorf("%s at %s is to bootstrap the cluster", founder.info.Name, founder.info.Address)
	default:
		return nil
	}
	if result.problem != nil {
		return fmt.Errorf("%w, and a seed has not responded: %w", reason, result.problem)
	}
	return reason
}

func tooFewNodesError(met, size int) error {
	return fmt.Errorf("only %d of the %d empty nodes that --cluster-size requires have met", met, size)
}

// pollEmptyNodes sends a request to every seed and every gossiping node. It returns nil if all of
// them respond, none has a cluster or an objection, enough of them have responded, and this node is
// the founder among them. Gossip alone is not sufficient, because it reports a failure or a new
// cluster seconds late, and does not cover the seeds of other nodes.
func (m *Membership) pollEmptyNodes(ctx context.Context, result dialResult) error {
	addresses := m.gossipingAddresses()
	for _, seed := range result.seeds {
		addresses = append(addresses, seed.String())
	}
	slices.Sort(addresses)

	var mu sync.Mutex // guards the three variables below
	problems := make(problemsByCause)
	empty := make(map[string]bool) // by id, because a node may have several addresses
	size := m.cfg.ClusterSize
	forAll(slices.Compact(addresses), func(address string) {
		id, a, err := m.pollEmptyNode(ctx, address)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			problems.add(address, err.Error())
			return
		}
		if a.Replica {
			return
		}
		empty[id] = true
		if a.Sizing != nil {
			size = max(size, a.Sizing.Size)
		}
	})
	if err := problems.toError(); err != nil {
		return fmt.Errorf("not all nodes have confirmed that no cluster exists: %w", err)
	}
	empty[m.cfg.ID] = true
	if len(empty) < size {
		return tooFewNodesError(len(empty), size)
	}
	if m.chooseFounder(slices.Collect(maps.Keys(empty))) != m.cfg.ID {
		return errors.New("another node is to bootstrap the cluster")
	}
	return nil
}

// pollEmptyNode returns the id and the response of the node at address, or an error
// unless that node confirms that it knows of no cluster. Releases before 1.3.0 send no vote, so
// only their roster is checked.
func (m *Membership) pollEmptyNode(ctx context.Context, address string) (id string, a response, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()
	id, err = m.cfg.Link.Identify(ctx, address)
	if err == nil {
		a, err = m.call(ctx, id, address, message{Update: &rosterUpdate{}, Sizing: true, Vote: true})
	}
	switch {
	case err != nil:
		m.logger.Debug("no vote on bootstrapping a cluster", "address", address, "error", err)
		return "", a, errors.New("no response")
	case a.Update == nil || !a.Update.Knowledge.Roster.IsZero():
		return "", a, errors.New("it belongs to a cluster")
	case a.Vote != nil && a.Vote.Objection != "":
		return "", a, fmt.Errorf("%.300s", a.Vote.Objection)
	}
	return id, a, nil
}

// gossipingAddresses returns the addresses of the other nodes that are not gone.
func (m *Membership) gossipingAddresses() (addresses []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.peers {
		if !p.isGone() {
			addresses = append(addresses, p.info.Address)
		}
	}
	return addresses
}

// voteOnBootstrap returns this node's response to a node that is about to bootstrap a cluster.
func (m *Membership) voteOnBootstrap() *bootstrapVote {
	hosts, _, orphans := m.joinCandidates(m.ledger.Roster())
	silent := m.silentSeeds.Load()
	switch {
	case m.lostCluster():
		return &bootstrapVote{Objection: "it was in a cluster before"}
	case len(hosts) > 0 || orphans || m.knowsOfCluster():
		return &bootstrapVote{Objection: "it has found a cluster"}
	case silent == nil || len(*silent) > 0:
		return &bootstrapVote{Objection: "one of its seeds has not responded"}
	}
	return &bootstrapVote{}
}

// resetUnusedStandalone deletes the saved roster and members if this node has seeds, and so far
// has only run as a single-node cluster without seeds and without writes. It reports
// whether it did so.
//
// The Debian package starts such a cluster as soon as it is installed, before the machine is
// configured. If the node kept that cluster, it would be ready without ever reaching a member, and
// other new nodes would join it.
func (m *Membership) resetUnusedStandalone() (bool, error) {
	known := m.ledger.Knowledge()
	isAlone := slices.Equal(known.Roster.Added, []string{m.cfg.ID}) &&
		len(known.Roster.Removed) == 0 && len(known.Learners) == 0
	if !m.cfg.hasSeeds() || !isAlone || m.cfg.Writes() > 0 {
		return false, nil
	}
	infos, err := loadInfos(m.cfg.Storage.LoadState)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	// A sole member is discovering if it has seeds. It may then have bootstrapped its cluster for
	// other nodes, which are waiting for it to return.
	if self, saved := infos[m.cfg.ID]; !saved || len(infos) > 1 || self.Discovering {
		return false, nil
	}
	// Remove the roster first. After a crash in between, the node looks as if it had lost its
	// cluster, and so does not bootstrap one.
	for _, name := range []string{rosterState, membersState} {
		if err := m.cfg.Storage.RemoveState(name); err != nil {
			return false, fmt.Errorf("discard the unused single-node cluster: %w", err)
		}
	}
	m.logger.Info("discarded an unused single-node cluster; starting as an empty node")
	return true, nil
}

// reportWaiting publishes the result of bootstrapIfUnanimous in snapshots, and logs it together
// with the way to override it. It logs at most once in warnEvery, or once in Config.BootstrapAfter
// if the reason has changed.
func (m *Membership) reportWaiting(d *discovery, reason error) {
	text := ""
	if reason != nil {
		text = reason.Error()
	}
	if text != m.Snapshot().Waiting {
		m.update(func() { m.waiting = text })
	}
	interval := warnEvery
	if text != d.loggedWaiting {
		interval = m.cfg.BootstrapAfter
	}
	if reason == nil || time.Since(d.warnedAt) <= interval {
		return
	}
	d.warnedAt = time.Now()
	d.loggedWaiting = text
	m.logger.Log(d.waitLevel(), "waiting for a cluster instead of bootstrapping one; if no cluster exists, "+
		"start one of the seeds once without --join and --join-only",
		"reason", text, "cluster", m.cfg.Cluster, "seeds", m.seedAddresses())
}
