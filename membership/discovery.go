package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership/internal/formation"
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

// runDiscovery dials the seeds and the members that are gone, in rounds, until ctx is done. It
// never stops dialing, because memberlist forgets a dead node and would not heal a long partition.
// Each round also updates the advertised address, and may bootstrap a cluster.
func (m *Membership) runDiscovery(ctx context.Context) {
	m.pingKnownMembers(ctx)
	d := discovery{startedAt: time.Now()}
	reportDiscovered := sync.OnceFunc(func() { close(m.discovered) })
	for !m.isExiting.Load() {
		m.updateAddress(ctx)
		seeds := m.dialAll(ctx, &d)
		if ctx.Err() != nil {
			return
		}
		m.dropStaleGossip()
		m.exchangeDuringMassJoin(&d)
		reportDiscovered()
		joining := !m.Snapshot().Joined()
		m.pollIfNeeded(ctx, seeds)
		m.reportWaiting(&d)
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

// reportWaiting updates Snapshot.Waiting, and logs why this node has no cluster. It logs at most
// once in warnEvery, or once in Config.BootstrapAfter if the reason has changed.
func (m *Membership) reportWaiting(d *discovery) {
	decision := m.currentDecision()
	reason := fmt.Sprint(decision.Reason)
	message := "waiting for a cluster; retrying indefinitely"
	waiting := ""
	if decision.IsBlocked {
		waiting = reason
		message = "waiting for a cluster instead of bootstrapping one; if no cluster exists, " +
			"start one of the seeds once without --join and --join-only"
	}
	if waiting != m.Snapshot().Waiting {
		m.update(func() { m.waiting = waiting })
	}
	interval := warnEvery
	if reason != d.loggedWaiting {
		interval = m.cfg.BootstrapAfter
	}
	uptime := time.Since(d.startedAt)
	isRoutine := !decision.IsBlocked && len(m.round.Load().Failures) == 0 && uptime < m.cfg.BootstrapAfter
	if decision.Action != formation.Wait || isRoutine || time.Since(d.warnedAt) <= interval {
		return
	}
	d.warnedAt = time.Now()
	d.loggedWaiting = reason
	level := hclog.Warn
	if uptime < warnEvery { // nodes that start together wait for each other
		level = hclog.Info
	}
	m.logger.Log(level, message, "reason", reason, "cluster", m.cfg.Cluster, "seeds", m.seedAddresses())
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

// dialAll runs one round of dialing. It tries to join the gossip at every address that dialTargets
// returns, records the outcome in m.round, and returns the addresses of the seeds.
func (m *Membership) dialAll(ctx context.Context, d *discovery) []netip.AddrPort {
	targets := m.dialTargets(ctx)
	previous := cmp.Or(m.round.Load(), new(formation.Round))
	round := formation.Round{Failures: targets.unresolved}
	hasSeedFailed := len(targets.unresolved) > 0
	var mu sync.Mutex // guards round and hasSeedFailed
	began := time.Now()
	slots := make(chan struct{}, 8) // limits concurrent dials
	forAll(targets.all, func(target netip.AddrPort) {
		slots <- struct{}{}
		defer func() { <-slots }()
		if ctx.Err() != nil || m.hasMetSince(target, began) { // an earlier dial may have introduced it
			return
		}
		isSeed := slices.Contains(targets.seeds, target)
		err := m.dialNode(ctx, target, isSeed)
		if err == nil {
			return
		}
		cause, isNode := m.explainJoinError(ctx, target.String(), err)
		failure := formation.Failure{Address: target.String(), Seed: targets.listed[target.String()], Cause: cause}
		// A member that is restarted while it loads its data refuses connections for a moment.
		before, _ := previous.Failures.At(failure.Address)
		failure.MayBeLoading = failure.Cause == closesConnection || before.MayBeLoading
		if isNode && failure.Seed != "" {
			m.addUnjoined(failure) // immediately, because other dials may outlast Config.BootstrapAfter
		}
		mu.Lock()
		defer mu.Unlock()
		round.Failures = append(round.Failures, failure)
		hasSeedFailed = hasSeedFailed || isSeed
	})
	if ctx.Err() != nil {
		return nil // the seeds that were not dialed would count as joined
	}
	// If all seeds were joined and none of them gossips, they are other addresses of this node.
	if len(targets.seeds) > 0 && !hasSeedFailed && m.cfg.Nearby == nil && m.hasOnlyWaitingReplicas(ctx, targets.seeds) {
		d.onlySelfSince = cmp.Or(d.onlySelfSince, time.Now())
		round.AloneFor = time.Since(d.onlySelfSince)
	} else {
		d.onlySelfSince = time.Time{}
	}
	m.round.Store(&round)
	m.clearSeeds(round.Failures, slices.Collect(maps.Keys(targets.listed)))
	m.clearSkipped(ctx, round.Failures, targets.listed)
	notify(m.maintainSignal)
	return targets.seeds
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
	all        []netip.AddrPort   // sorted and distinct, without the nodes that are already gossiping
	seeds      []netip.AddrPort   // the addresses of all seeds, possibly including this node's
	listed     map[string]string  // the configured seed for each of those addresses, except from Config.Nearby
	unresolved formation.Failures // seeds without a usable address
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
	t := m.resolveSeeds(ctx)
	m.recordSeedNodes(connected, t.seeds)
	targets = slices.Concat(targets, t.seeds, m.nearbyStrangers(ctx))
	slices.SortFunc(targets, netip.AddrPort.Compare)
	t.all = slices.DeleteFunc(slices.Compact(targets), func(a netip.AddrPort) bool { return connected[a] != "" })
	return t
}

// resolveSeeds returns the addresses of all seeds. While this node is discovering, the nodes that
// Config.Nearby finds count as seeds.
func (m *Membership) resolveSeeds(ctx context.Context) dialTargets {
	t := dialTargets{listed: make(map[string]string)}
	fail := func(seed, cause string) {
		t.unresolved = append(t.unresolved, formation.Failure{Address: seed, Seed: seed, Cause: cause})
	}
	for _, seed := range m.seedAddresses() {
		addresses, err := resolveAddress(ctx, seed)
		if dnsErr, ok := errors.AsType[*net.DNSError](err); ok && dnsErr.IsNotFound {
			fail(seed, "the host name does not resolve")
		} else if err != nil {
			fail(seed, "no DNS server responds")
		}
		usable := slices.DeleteFunc(addresses, func(a netip.AddrPort) bool {
			return !canConnect(m.cfg.Transport.Addr().Addr(), a.Addr())
		})
		if len(addresses) > 0 && len(usable) == 0 {
			fail(seed, "its address family (IPv4 or IPv6) differs from the one this node listens on")
		}
		t.seeds = append(t.seeds, usable...)
		for _, address := range usable {
			t.listed[address.String()] = seed
		}
	}
	if m.cfg.Nearby != nil && m.isDiscovering() {
		addresses, err := m.cfg.Nearby(ctx)
		if err != nil {
			t.unresolved = append(t.unresolved, formation.Failure{Address: "mDNS discovery", Cause: err.Error()})
		}
		t.seeds = append(t.seeds, addresses...)
	}
	return t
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
