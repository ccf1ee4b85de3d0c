package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// warnEvery is how often a node that has not joined a cluster logs the reason.
const warnEvery = 30 * time.Second

// discovery is the state that runDiscovery keeps between rounds.
type discovery struct {
	startedAt     time.Time
	onlySelfSince time.Time // since when all seeds have resolved to this node, or zero
	warnedAt      time.Time
	loggedWaiting string    // the reason that reportWaiting logged last
	exchangedAt   time.Time // the last state exchange of exchangeDuringMassJoin
}

// waitLevel returns the log level for a node that has no cluster. Nodes that start together wait for each other, so
// that is normal at first.
func (d *discovery) waitLevel() hclog.Level {
	if time.Since(d.startedAt) < warnEvery {
		return hclog.Info
	}
	return hclog.Warn
}

// runDiscovery dials the seeds and the members that are gone, in rounds, until ctx is done. It
// never stops dialing, because memberlist forgets a dead node and would not heal a long partition.
// Each round also updates the advertised address, and may bootstrap a cluster.
func (m *Membership) runDiscovery(ctx context.Context) {
	m.pingKnownMembers(ctx)
	d := discovery{startedAt: time.Now()}
	reportDiscovered := sync.OnceFunc(func() { close(m.discovered) })
	for !m.isExiting.Load() {
		m.updateAddress(ctx)
		result := m.dialAll(ctx)
		m.dropStaleGossip()
		m.exchangeDuringMassJoin(&d)
		problem := m.explainProblem(d, result)
		m.joinProblem.Store(&problem)
		reportDiscovered()
		joining := !m.Snapshot().Joined()
		m.bootstrapIfAlone(&d, result)
		waiting := m.bootstrapIfUnanimous(ctx, result)
		m.reportWaiting(&d, waiting)
		if waiting == nil {
			m.warnIfNotJoined(&d, result, problem)
		}
		if !m.awaitNextRound(ctx, joining) {
			return
		}
	}
}

// exchangeDuringMassJoin exchanges the full gossip state with a random node while many nodes are
// joining, so that this node learns about all of them. Every new node triggers a round of
// discovery, so the exchange is limited to twice per Config.ProbeInterval.
func (m *Membership) exchangeDuringMassJoin(d *discovery) {
	address, isMassJoin := m.recentJoiners()
	if !isMassJoin || time.Since(d.exchangedAt) < m.cfg.ProbeInterval/2 {
		return
	}
	d.exchangedAt = time.Now()
	if _, err := m.gossipList().Join([]string{address}); err != nil {
		m.logger.Debug("cannot exchange state with one of many new nodes", "address", address, "error", err)
	}
}

// explainProblem returns the reason why this node cannot find a cluster, according to the last
// round of dialing, or nil.
func (m *Membership) explainProblem(d discovery, result dialResult) error {
	problem := result.problem
	if result.reached && !m.awaitsSeeds() {
		problem = nil // one responding node is enough
	}
	if result.reached && time.Since(d.startedAt) >= m.cfg.BootstrapAfter {
		problem = cmp.Or(m.explainMissingMembers(), problem)
	}
	return problem
}

// bootstrapIfAlone bootstraps a cluster once all seeds have resolved to this node for
// Config.BootstrapAfter.
func (m *Membership) bootstrapIfAlone(d *discovery, result dialResult) {
	switch {
	case m.Snapshot().Joined() || !result.onlySelf || m.cfg.guardsBootstrap():
		d.onlySelfSince = time.Time{}
	case d.onlySelfSince.IsZero():
		d.onlySelfSince = time.Now()
	case time.Since(d.onlySelfSince) >= m.cfg.BootstrapAfter && !m.knowsOfCluster():
		if err := m.bootstrap("all seeds refer to this node", 1); err != nil {
			m.logger.Warn("cannot bootstrap a cluster", "error", err)
		}
	}
}

// warnIfNotJoined logs why this node is not in a cluster yet, at most once per warnEvery. A node
// that has lost its cluster gets Config.BootstrapAfter to find it again before that alone causes a
// warning.
func (m *Membership) warnIfNotJoined(d *discovery, result dialResult, problem error) {
	if m.Snapshot().Joined() || time.Since(d.warnedAt) <= warnEvery {
		return
	}
	isLost := m.lostCluster() && time.Since(d.startedAt) >= m.cfg.BootstrapAfter
	if !isLost && (result.onlySelf || result.reached && problem == nil) {
		return
	}
	d.warnedAt = time.Now()
	message := "no seed has responded as a node of this cluster yet; retrying indefinitely"
	if m.keyring != nil {
		message = "no seed has responded as a node of this cluster with an accepted secret yet; retrying indefinitely"
	}
	if result.reached {
		message = "no cluster member has been reached yet; retrying indefinitely"
	}
	if m.lostCluster() {
		message = "no seed has accepted this node yet, " +
			"and it will not bootstrap a cluster because it was in one before; " +
			"retrying indefinitely, but you may need to restart it with --join and the address of a member"
	}
	m.logger.Log(d.waitLevel(), message, "cluster", m.cfg.Cluster, "seeds", m.seedAddresses(), "error", problem)
}

// awaitNextRound waits until the next round of dialing is due. The wait is shorter while this node
// or others are joining, and after the machine's addresses have changed. It returns false if ctx is
// done.
func (m *Membership) awaitNextRound(ctx context.Context, joining bool) bool {
	short := min(m.cfg.RejoinEvery, m.cfg.BootstrapAfter) / 4
	long := m.cfg.RejoinEvery
	jitter := func(d time.Duration) time.Duration { return d*3/4 + rand.N(d/2) }
	end := time.Now().Add(jitter(long))
	if !pause(ctx, m.cfg.ProbeInterval/10) { // batches the signals of nodes that recover together
		return false
	}
	for time.Now().Before(end) {
		select {
		case <-ctx.Done():
			return false
		case <-m.discoverSignal:
			return true
		case <-time.After(min(jitter(short), time.Until(end))):
		}
		if _, isMassJoin := m.recentJoiners(); joining || isMassJoin || m.awaitsNewcomers() || m.cfg.Locator.Changed() {
			return true
		}
	}
	return true
}

// explainMissingMembers returns an error with advice if this node has reached other nodes, but none
// of them can lead it to a cluster. Otherwise it returns nil.
//
// Such nodes are waiting for the members of a cluster. They are learners, or were removed, or have
// been without a cluster for longer than any node delays bootstrapping. The members may return at
// any time, so only an operator can decide to continue without them, either with a learner's data
// or with a new cluster.
func (m *Membership) explainMissingMembers() error {
	if m.Snapshot().Joined() || m.lostCluster() {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	var reached, learners []string
	for _, p := range m.peers {
		mayBootstrap := p.info.Cluster == "" && time.Since(p.metAt) < loadingFactor*m.cfg.BootstrapAfter
		if p.gossiping && (p.info.Counted || mayBootstrap) {
			return nil
		}
		if p.gossiping {
			reached = append(reached, p.info.Address)
		}
		if p.gossiping && p.info.Cluster != "" {
			learners = append(learners, p.info.Address)
		}
	}
	if reached == nil {
		return nil
	}
	slices.Sort(reached)
	advice := "start this node once without --join, so that it bootstraps a new cluster"
	if learners != nil {
		advice = "continue with the data of a node that was joining them; " +
			"for instructions, run: snakes status --server " + slices.Min(learners)
	}
	return fmt.Errorf("%s: also not a member, and waiting for the members of its cluster; "+
		"start those members or, if they are permanently lost, %s", strings.Join(reached, ", "), advice)
}

// pingKnownMembers pings the saved members before gossip spreads this node's address. If one of
// them knows another live process with the same node id, this process exits before it can disturb
// the others.
func (m *Membership) pingKnownMembers(ctx context.Context) {
	forAll(m.Snapshot().Members, func(member Member) {
		if member.ID != m.cfg.ID && member.Address != "" {
			_, err := m.call(ctx, member.ID, member.Address, message{Ping: true})
			m.Rejected(err)
		}
	})
}

// dialResult is the result of one round of dialing.
type dialResult struct {
	reached  bool             // this node gossips with at least one other
	onlySelf bool             // all seeds resolve to this node
	problem  error            // the reason for each address that could not be joined
	seeds    []netip.AddrPort // the addresses of all seeds
}

// dialAll runs one round of dialing. It tries to join the gossip at every address that dialTargets
// returns, and records the addresses that failed in m.silentSeeds.
func (m *Membership) dialAll(ctx context.Context) dialResult {
	targets := m.dialTargets(ctx)
	problems := targets.unresolved
	allResolved := len(problems) == 0
	silent := make(silentAddresses)
	if !allResolved {
		silent[netip.AddrPort{}] = m.cfg.BootstrapAfter
	}
	var mu sync.Mutex // guards problems and silent
	began := time.Now()
	slots := make(chan struct{}, 8) // limits concurrent dials
	forAll(targets.all, func(target netip.AddrPort) {
		slots <- struct{}{}
		defer func() { <-slots }()
		if ctx.Err() != nil || m.hasMetSince(target, began) { // an earlier dial may have introduced it
			return
		}
		err := m.dialNode(ctx, target, slices.Contains(targets.seeds, target))
		if err == nil {
			return
		}
		cause := m.explainJoinError(ctx, target.String(), err)
		mu.Lock()
		defer mu.Unlock()
		problems.add(target.String(), cause)
		silent.add(target, cause, m.cfg.BootstrapAfter)
	})
	silent.keepTimeouts(m.silentSeeds.Load())
	m.silentSeeds.Store(&silent)
	alone := m.gossipList().NumMembers() == 1
	// If all seeds were joined and none of them gossips, they are other addresses of this node.
	seedFailed := slices.ContainsFunc(targets.seeds, func(seed netip.AddrPort) bool { return silent[seed] > 0 })
	mayBeSeeds := len(targets.seeds) > 0 && allResolved && !seedFailed && m.cfg.Nearby == nil
	return dialResult{
		reached:  !alone,
		onlySelf: mayBeSeeds && (alone || m.hasOnlyWaitingReplicas(ctx, targets.seeds)),
		problem:  problems.toError(),
		seeds:    targets.seeds,
	}
}

// silentAddresses holds the addresses at which no node could be joined. Each value is the time
// after this node's start for which awaitsSeeds waits for the address. The zero address represents
// the seeds that did not resolve.
type silentAddresses map[netip.AddrPort]time.Duration

func (s silentAddresses) add(address netip.AddrPort, cause string, timeout time.Duration) {
	if cause == closesConnection {
		timeout *= loadingFactor
	}
	s[address] = timeout
}

// keepTimeouts keeps the longer timeouts of the previous round, which may be nil. A member that is restarted while it
// loads its data refuses connections for a moment.
func (s silentAddresses) keepTimeouts(previous *silentAddresses) {
	if previous == nil {
		return
	}
	for address, timeout := range s {
		s[address] = max(timeout, (*previous)[address])
	}
}

// awaitsNewcomers reports whether there are recently enrolled nodes that this node knows only from
// the roster, and not from gossip. Gossip is slow during a mass join, whereas dialing one of these
// nodes reveals all of them.
func (m *Membership) awaitsNewcomers() bool {
	now := m.cfg.Now()
	s := m.Snapshot()
	return m.anyPeer(func(id string, p *peer) bool {
		member, isShown := s.Member(id)
		return isShown && p.metAt.IsZero() && now.Sub(member.Since) < newcomerTime*m.cfg.ProbeInterval
	})
}

// massJoinSize is the number of nodes that may join within two probe intervals before it counts as
// a mass join.
const massJoinSize = 4

// recentJoiners returns the address of a random gossiping node, and reports whether a mass join is
// in progress. Gossip retransmits each update only a limited number of times. During a mass join,
// some pairs of nodes therefore miss each other until memberlist's next full state exchange, which
// is much later.
func (m *Membership) recentJoiners() (address string, isMassJoin bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	joined := 0
	for _, p := range m.peers { // in random order
		if p.gossiping {
			address = p.info.Address
			if time.Since(p.metAt) < 2*m.cfg.ProbeInterval {
				joined++
			}
		}
	}
	return address, joined > massJoinSize
}

// hasMetSince reports whether a node that advertises address started gossiping with this node after
// then, and is not gone.
func (m *Membership) hasMetSince(address netip.AddrPort, then time.Time) bool {
	return m.anyPeer(func(_ string, p *peer) bool {
		return p.info.Address == address.String() && !p.isGone() && p.metAt.After(then)
	})
}

// seedAddresses returns the configured seeds. For a node that has lost its cluster, it adds the
// addresses of the previous members.
func (m *Membership) seedAddresses() []string {
	seeds := slices.Clone(m.cfg.Seeds)
	if m.ledger.Roster().IsZero() {
		for _, i := range m.previousMembers {
			seeds = append(seeds, i.Address)
		}
	}
	return seeds
}

// dialTargets are the addresses for one round of dialing.
type dialTargets struct {
	all        []netip.AddrPort // sorted and distinct, without the nodes that are already gossiping
	seeds      []netip.AddrPort // the addresses of all seeds, possibly including this node's
	unresolved problemsByCause  // seeds without a usable address
}

// dialTargets returns the addresses to dial: members that are gone or marked with mustDial, seeds,
// and nodes found by Config.Nearby.
func (m *Membership) dialTargets(ctx context.Context) dialTargets {
	connected := make(map[netip.AddrPort]string) // the ids of this node and gossiping nodes, by address
	for _, own := range append(resolveOrNone(ctx, m.address.Load().HostPort), m.cfg.Transport.Addr()) {
		connected[own] = m.cfg.ID
	}
	var targets []netip.AddrPort
	var goneReplicas []Member
	for _, member := range m.Snapshot().Members {
		if member.ID == m.cfg.ID {
			continue
		}
		isGone := m.isGone(member.ID)
		if isGone && member.Replica {
			goneReplicas = append(goneReplicas, member)
			continue
		}
		gossiping := !isGone && !m.takeMustDial(member.ID)
		for _, a := range resolveOrNone(ctx, member.Address) {
			if gossiping {
				connected[a] = member.ID
			} else {
				targets = append(targets, a)
			}
		}
	}
	for _, replica := range sampleReplicas(goneReplicas) {
		targets = append(targets, resolveOrNone(ctx, replica.Address)...)
	}
	seeds, unresolved := m.resolveSeeds(ctx)
	m.recordSeedNodes(connected, seeds)
	targets = slices.Concat(targets, seeds, m.nearbyStrangers(ctx))
	slices.SortFunc(targets, netip.AddrPort.Compare)
	targets = slices.DeleteFunc(slices.Compact(targets), func(a netip.AddrPort) bool { return connected[a] != "" })
	return dialTargets{all: targets, seeds: seeds, unresolved: unresolved}
}

// resolveSeeds returns the addresses of all seeds. While this node is discovering, the nodes that
// Config.Nearby finds count as seeds.
func (m *Membership) resolveSeeds(ctx context.Context) (seeds []netip.AddrPort, unresolved problemsByCause) {
	unresolved = make(problemsByCause)
	for _, seed := range m.seedAddresses() {
		addresses, err := resolveAddress(ctx, seed)
		if dnsErr, ok := errors.AsType[*net.DNSError](err); ok && dnsErr.IsNotFound {
			unresolved.add(seed, "the host name does not resolve")
		} else if err != nil {
			unresolved.add(seed, "no DNS server responds")
		}
		usable := slices.DeleteFunc(addresses, func(a netip.AddrPort) bool {
			return !canConnect(m.cfg.Transport.Addr().Addr(), a.Addr())
		})
		if len(addresses) > 0 && len(usable) == 0 {
			unresolved.add(seed, "its address family (IPv4 or IPv6) differs from the one this node listens on")
		}
		seeds = append(seeds, usable...)
	}
	if m.cfg.Nearby != nil && m.isDiscovering() {
		addresses, err := m.cfg.Nearby(ctx)
		if err != nil {
			unresolved.add("mDNS discovery", err.Error())
		}
		seeds = append(seeds, addresses...)
	}
	return seeds, unresolved
}

// nearbyRounds is the number of Config.RejoinEvery intervals between calls of Config.Nearby on a
// node that has found its cluster.
const nearbyRounds = 12

// nearbyStrangers returns the addresses that Config.Nearby has found most recently, if this node
// has found its cluster. Dialing them reveals a second cluster with the same name. They are not
// seeds.
func (m *Membership) nearbyStrangers(ctx context.Context) []netip.AddrPort {
	switch {
	case m.cfg.Nearby == nil:
	case m.isDiscovering():
		m.nearby = nil
		m.nearbyAt = time.Now()
	case time.Since(m.nearbyAt) >= nearbyRounds*m.cfg.RejoinEvery:
		m.nearby, _ = m.cfg.Nearby(ctx) // a member does not depend on finding other nodes this way
		m.nearbyAt = time.Now()
	}
	return m.nearby
}

// isDiscovering reports whether this node is looking for a cluster to join.
func (m *Membership) isDiscovering() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.self.Discovering
}

// takeMustDial returns and clears the mustDial flag of node id.
func (m *Membership) takeMustDial(id string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	p, known := m.peers[id]
	if !known || !p.mustDial {
		return false
	}
	p.mustDial = false
	return true
}
