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
)

// warnEvery is how often a node that has not joined a cluster logs the reason.
const warnEvery = 30 * time.Second

// discovery is what runDiscovery remembers from one round to the next.
type discovery struct {
	startedAt     time.Time
	onlySelfSince time.Time // since when all seeds have been this node; zero if they are not
	warnedAt      time.Time
	loggedWaiting string    // the reason that reportWaiting logged last
	exchangedAt   time.Time // when exchangeWithCrowd last did something
}

// runDiscovery dials the seeds, and members that are not alive, for ever: memberlist forgets a dead
// node and would never heal a long partition.
func (m *Membership) runDiscovery(ctx context.Context) {
	m.pingKnownMembers(ctx)
	d := discovery{startedAt: time.Now()}
	reportDiscovered := sync.OnceFunc(func() { close(m.discovered) })
	for !m.isEnding.Load() {
		m.updateAddress(ctx)
		result := m.dialAll(ctx)
		m.dropStaleGossip()
		m.exchangeWithCrowd(&d)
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

// exchangeWithCrowd exchanges the whole state with one of many nodes that have joined recently,
// which tells this node of all others. Every newcomer starts another round, so it does so at most
// twice in a Config.ProbeInterval.
func (m *Membership) exchangeWithCrowd(d *discovery) {
	address, crowded := m.recentJoiners()
	if !crowded || time.Since(d.exchangedAt) < m.cfg.ProbeInterval/2 {
		return
	}
	d.exchangedAt = time.Now()
	if _, err := m.gossipList().Join([]string{address}); err != nil {
		m.logger.Debug("cannot exchange state with one of many new nodes", "address", address, "error", err)
	}
}

// explainProblem returns why this node may not find a cluster, as far as the last round of dialing
// shows, or nil.
func (m *Membership) explainProblem(d discovery, result dialResult) error {
	problem := result.problem
	if result.reached && !m.awaitsSeeds() {
		problem = nil // some of the dialed nodes have answered, which is enough
	}
	if result.reached && time.Since(d.startedAt) >= m.cfg.BootstrapAfter {
		problem = cmp.Or(m.explainNoLeader(), problem)
	}
	return problem
}

// bootstrapIfAlone bootstraps a cluster when all seeds have been this node itself for
// Config.BootstrapAfter.
func (m *Membership) bootstrapIfAlone(d *discovery, result dialResult) {
	switch {
	case m.Snapshot().Joined() || !result.onlySelf || m.cfg.guardsBootstrap():
		d.onlySelfSince = time.Time{}
	case d.onlySelfSince.IsZero():
		d.onlySelfSince = time.Now()
	case time.Since(d.onlySelfSince) >= m.cfg.BootstrapAfter && !m.lostCluster():
		if err := m.bootstrap("all seeds refer to this node"); err != nil {
			m.logger.Warn("cannot bootstrap a cluster", "error", err)
		}
	}
}

// warnIfNotJoined logs why this node is in no cluster yet, at most once in warnEvery. A node that
// has lost its cluster may be on its way back for Config.BootstrapAfter.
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
		message = "no seed has accepted this node yet, and it will not bootstrap a cluster because it was in one before; " +
			"retrying indefinitely, but you may need to restart it with --join and the address of a member"
	}
	m.logger.Warn(message, "cluster", m.cfg.Cluster, "seeds", m.seedAddresses(), "error", problem)
}

// awaitNextRound waits until it is time to dial again, which is sooner for a node that is joining.
// It returns false if ctx has ended.
func (m *Membership) awaitNextRound(ctx context.Context, joining bool) bool {
	short := min(m.cfg.RejoinEvery, m.cfg.BootstrapAfter) / 4
	long := m.cfg.RejoinEvery
	jitter := func(d time.Duration) time.Duration { return d*3/4 + rand.N(d/2) }
	end := time.Now().Add(jitter(long))
	if !pause(ctx, m.cfg.ProbeInterval/10) { // if many nodes answer again, one round finds all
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
		if _, crowded := m.recentJoiners(); joining || crowded || m.awaitsNewcomers() || m.cfg.Locator.Changed() {
			return true
		}
	}
	return true
}

// explainNoLeader returns why none of the reached nodes can lead this one to a cluster. It returns
// nil if one may, or if this node needs none.
//
// Such a node was in a cluster whose members are away: it is a learner, it was removed, or it has
// not bootstrapped a cluster for longer than any node waits for others. The members may come back
// at any time, so an operator has to decide whether to go on without them: with the data of a
// learner or, if there is none, with another cluster.
func (m *Membership) explainNoLeader() error {
	if m.Snapshot().Joined() || m.lostCluster() {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	var reached, learners []string
	for _, p := range m.peers {
		if p.gossiping && (p.info.Counted || p.info.Cluster == "" && time.Since(p.metAt) < loadingFactor*m.cfg.BootstrapAfter) {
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
		advice = "continue with the data of a node that was joining them; for instructions, run: snakes status --server " + slices.Min(learners)
	}
	return fmt.Errorf("%s: also not a member, and waiting for the members of its cluster; start those members or, if they are permanently lost, %s",
		strings.Join(reached, ", "), advice)
}

// pingKnownMembers pings the members that this node knows from earlier, before gossip spreads its
// address. If one of them knows another live process with the same node id, this process ends
// before others have heard of it.
func (m *Membership) pingKnownMembers(ctx context.Context) {
	forAll(m.Snapshot().Members, func(member Member) {
		if member.ID != m.cfg.ID && member.Address != "" {
			_, err := m.call(ctx, member.ID, member.Address, message{Ping: true})
			m.Refused(err)
		}
	})
}

// dialResult is the result of one round of dialing.
type dialResult struct {
	reached  bool             // this node gossips with another one
	onlySelf bool             // all seeds are this node itself
	problem  error            // why nodes could not be joined, for each address
	seeds    []netip.AddrPort // the addresses of all seeds
}

// dialAll joins gossip at each address where there may be a node that does not gossip with this
// one, or did not answer until now.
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
		if ctx.Err() != nil || m.hasMetSince(target, began) { // a node dialed before may have told of many others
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
	m.silentSeeds.Store(&silent)
	alone := m.gossipList().NumMembers() == 1
	// If a seed was joined and this node is still alone, the seed is this node under another address.
	seedFailed := slices.ContainsFunc(targets.seeds, func(seed netip.AddrPort) bool { return silent[seed] > 0 })
	return dialResult{
		reached:  !alone,
		onlySelf: alone && len(targets.seeds) > 0 && allResolved && !seedFailed && m.cfg.Nearby == nil,
		problem:  problems.toError(),
		seeds:    targets.seeds,
	}
}

// silentAddresses has the addresses where no node could be joined. The value is for how long after
// the start of this node one is expected there.
type silentAddresses map[netip.AddrPort]time.Duration

func (s silentAddresses) add(address netip.AddrPort, cause string, patience time.Duration) {
	if cause == hangsUp {
		patience *= loadingFactor
	}
	s[address] = patience
}

// awaitsNewcomers reports whether nodes were enrolled recently, on the word of other nodes, that
// this one has never heard. When many nodes join at once, gossip is slow, and dialing one of them
// tells of all.
func (m *Membership) awaitsNewcomers() bool {
	now := m.cfg.Now()
	s := m.Snapshot()
	return m.knowsAny(func(id string, p *peer) bool {
		member, isShown := s.Member(id)
		return isShown && p.metAt.IsZero() && now.Sub(member.Since) < newcomerTime*m.cfg.ProbeInterval
	})
}

// crowdSize is how many nodes can join within two probe intervals without being a crowd.
const crowdSize = 4

// recentJoiners reports whether many nodes have joined recently, and returns the address of a node
// that gossips. Gossip repeats each piece of news only a limited number of times. In a crowd, some
// pairs of nodes therefore do not hear of each other until the next exchange of the whole state,
// which is much later.
func (m *Membership) recentJoiners() (address string, crowded bool) {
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
	return address, joined > crowdSize
}

// hasMetSince reports whether a node that says it is at address has begun to gossip with this one
// after then.
func (m *Membership) hasMetSince(address netip.AddrPort, then time.Time) bool {
	return m.knowsAny(func(_ string, p *peer) bool {
		return p.info.Address == address.String() && !p.isGone() && p.metAt.After(then)
	})
}

// seedAddresses returns the addresses at which to look for a cluster: the configured seeds and, for
// a node without a roster, the members that it had before.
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
	all        []netip.AddrPort // sorted and distinct; without nodes that gossip with this one
	seeds      []netip.AddrPort // all addresses of the seeds; some may be this node
	unresolved problemsByCause  // seeds without a usable address
}

// dialTargets returns the addresses of members that are gone and of the seeds.
func (m *Membership) dialTargets(ctx context.Context) dialTargets {
	connected := make(map[netip.AddrPort]string) // ids of this node and of nodes that gossip with it, by address
	for _, own := range append(resolveOrNone(ctx, m.address.Load().HostPort), m.cfg.Transport.Addr()) {
		connected[own] = m.cfg.ID
	}
	var targets []netip.AddrPort
	for _, member := range m.Snapshot().Members {
		if member.ID == m.cfg.ID {
			continue
		}
		gossiping := !m.isGone(member.ID) && !m.takeMustDial(member.ID)
		for _, a := range resolveOrNone(ctx, member.Address) {
			if gossiping {
				connected[a] = member.ID
			} else {
				targets = append(targets, a)
			}
		}
	}
	seeds, unresolved := m.resolveSeeds(ctx)
	m.recordSeedNodes(connected, seeds)
	targets = slices.Concat(targets, seeds, m.nearbyStrangers(ctx))
	slices.SortFunc(targets, netip.AddrPort.Compare)
	targets = slices.DeleteFunc(slices.Compact(targets), func(a netip.AddrPort) bool { return connected[a] != "" })
	return dialTargets{all: targets, seeds: seeds, unresolved: unresolved}
}

// resolveSeeds returns the addresses of all seeds and, if this node looks for a cluster, of nodes
// that Config.Nearby finds.
func (m *Membership) resolveSeeds(ctx context.Context) (seeds []netip.AddrPort, unresolved problemsByCause) {
	unresolved = make(problemsByCause)
	for _, seed := range m.seedAddresses() {
		addresses, err := resolveAddress(ctx, seed)
		if unknown, answered := errors.AsType[*net.DNSError](err); answered && unknown.IsNotFound {
			unresolved.add(seed, "the host name does not resolve")
		} else if err != nil {
			unresolved.add(seed, "no DNS server responds")
		}
		usable := slices.DeleteFunc(addresses, func(a netip.AddrPort) bool { return !canConnect(m.cfg.Transport.Addr().Addr(), a.Addr()) })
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

// nearbyRounds is the number of Config.RejoinEvery intervals between calls of Config.Nearby on a node
// that has found its cluster.
const nearbyRounds = 12

// nearbyStrangers returns the addresses that Config.Nearby has found most recently, if this node has
// found its cluster. Dialing them reveals a second cluster with the same name. They are not seeds.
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

// isDiscovering reports whether this node looks for a cluster.
func (m *Membership) isDiscovering() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.self.Discovering
}

// takeMustDial returns peer.mustDial of a node and resets it.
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
