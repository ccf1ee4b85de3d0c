package membership

import (
	"context"
	"time"
)

// chanLock is a mutex that may be held while waiting for other nodes. It is a channel because the
// fake clock of testing/synctest does not advance while a goroutine is blocked on a sync.Mutex.
type chanLock chan struct{}

// Lock implements sync.Locker.
func (t chanLock) Lock() { t <- struct{}{} }

// Unlock implements sync.Locker.
func (t chanLock) Unlock() { <-t }

// Start starts gossip and the background goroutines. It does not wait until other nodes are found.
func (m *Membership) Start() error {
	m.Snapshot()
	m.mu.Lock()
	m.stateChanges = nil // the states loaded from disk are not changes
	m.startedAt = time.Now()
	m.mu.Unlock()
	m.started.Store(true)
	if err := m.gossip.startGossip(); err != nil {
		m.gossip.stopMetrics()
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	m.loops.Go(func() { m.runEnrollment(ctx) })
	m.loops.Go(func() { m.runMaintenance(ctx) })
	m.loops.Go(func() { m.runPublisher(ctx, m.gossip.broadcastInfo) })
	m.loops.Go(func() { m.runAnnouncer(ctx) })
	m.loops.Go(func() { m.dialer.runDiscovery(ctx) })
	m.loops.Go(func() { m.dialer.runInviter(ctx) })
	if m.cfg.ForgetAfter > 0 || m.cfg.ClusterSize > 0 {
		m.loops.Go(func() { m.keeper.runForgetting(ctx) })
	}
	return nil
}

// Stop announces that this node is shutting down gracefully and is expected to return, unless it
// was removed. It then stops gossip and waits for the goroutines of Start. Later calls do nothing.
// If other nodes are slow, the announcement takes up to two seconds, and a request in progress up
// to four more.
func (m *Membership) Stop() {
	if m.gossip.session.Load() != nil {
		m.stopOnce()
	}
}

func (m *Membership) shutDown() {
	m.stop()
	if !m.ledger.Roster().HasRemoved(m.cfg.ID) && !m.exit.isExiting.Load() {
		m.announceStop()
	}
	if err := m.gossip.stopGossip(); err != nil {
		m.logger.Debug("gossip did not shut down cleanly", "error", err)
	}
	m.loops.Wait()
	m.gossip.stopMetrics()
}

// announceStop announces this node's shutdown, directly to the live nodes and by gossip to the
// others.
func (m *Membership) announceStop() {
	m.update(func() { m.self.Stopped = true })
	m.sendOwnInfo(context.Background())
	for _, step := range []func(time.Duration) error{m.gossip.broadcastInfo, m.gossip.leaveGossip} {
		if err := step(callTimeout / 2); err != nil {
			m.logger.Debug("cannot broadcast shutdown", "error", err)
		}
	}
}

// sendOwnInfo sends this node's info to all live nodes, and waits up to callTimeout/2 for them.
func (m *Membership) sendOwnInfo(ctx context.Context) {
	self := m.ownInfo()
	ctx, cancel := context.WithTimeout(ctx, callTimeout/2)
	defer cancel()
	forAll(m.Snapshot().Members, func(member Member) {
		if member.ID == m.cfg.ID || !member.Live {
			return
		}
		if _, err := m.messenger.call(ctx, member.ID, member.Address, message{Self: &self}); err != nil {
			m.logger.Debug("cannot send this node's metadata", "node", member.Name, "error", err)
		}
	})
}

// maxAnnouncedTo is the size of the largest cluster in which a node that has caught up notifies all others directly.
// While a larger one forms, those messages would cost more time than gossip takes.
const maxAnnouncedTo = 9

// runAnnouncer sends this node's info to all nodes on each announceSignal. It has its own goroutine, so that an
// unresponsive node delays nothing else.
func (m *Membership) runAnnouncer(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.announceSignal:
			m.sendOwnInfo(ctx)
		}
	}
}

// runPublisher calls broadcast whenever this node's info has changed. broadcast is broadcastInfo,
// except in tests. It blocks until gossip has sent the change, so it needs its own goroutine.
func (m *Membership) runPublisher(ctx context.Context, broadcast func(timeout time.Duration) error) {
	var sent int64 // info.At of the last broadcast
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.publishSignal:
		}
		at := m.ownInfo().At
		if at == sent || m.exit.isExiting.Load() {
			continue
		}
		sent = at
		// After a timeout, retry only if the update is not in memberlist's queue. When many nodes
		// have updates, draining the queue takes longer than the timeout, and retries would keep
		// all of them gossiping forever.
		if err := broadcast(m.cfg.ProbeInterval / 2); err != nil && m.gossipedAt.Load() < at {
			// memberlist drops an update if it concurrently refutes a stale report about this node.
			m.logger.Debug("update not broadcast yet", "error", err)
			sent = 0
			notify(m.publishSignal)
		}
	}
}

// runMaintenance runs the maintenance tasks after every change, and at least twice per probe
// interval. It saves the members once more when ctx is done.
func (m *Membership) runMaintenance(ctx context.Context) {
	var saved savedInfos
	var work pendingWork
	roundAt := time.Now()
	for {
		isRunning := m.awaitChange(ctx, m.maintainSignal)
		roundAt = m.detectPause(roundAt)
		m.saveMembers(&saved, !isRunning)
		m.keeper.trackAbsentNodes()
		if !isRunning {
			return
		}
		if err := m.joiner.findCluster(ctx); err != nil {
			m.logger.Warn("cannot bootstrap a cluster", "error", err)
		}
		m.keeper.maintainRoster(ctx, &work)
		m.expireNewcomers()
		m.avoidDuplicateName(ctx)
		m.failRefusingNodes(ctx)
		m.foreign.reportForeignNodes()
		m.rounds.Add(1)
	}
}

// uptime returns the time since Start.
func (m *Membership) uptime() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.startedAt)
}

// markBootstrapped records that this process has just bootstrapped a cluster.
func (m *Membership) markBootstrapped() {
	m.update(func() {
		m.bootstrappedAt = time.Now()
		m.admittedAt = m.cfg.Now()
	})
}

// isNewCluster reports whether this node has seeds, and has bootstrapped within Config.SettleFor.
func (m *Membership) isNewCluster() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.bootstrappedAt.IsZero() && m.cfg.hasSeeds() && time.Since(m.bootstrappedAt) < m.cfg.SettleFor
}
