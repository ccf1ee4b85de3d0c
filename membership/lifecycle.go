package membership

import (
	"context"
	"errors"
	"time"
)

// chanLock is a lock that is held while its holder waits for other nodes. A sync.Mutex would do the
// same, but in a bubble of testing/synctest the clock stops while a goroutine waits for a mutex.
type chanLock chan struct{}

// Lock implements sync.Locker.
func (t chanLock) Lock() { t <- struct{}{} }

// Unlock implements sync.Locker.
func (t chanLock) Unlock() { <-t }

// Start begins to gossip and to look for other nodes. It returns once this node listens, not once
// it has found others.
func (m *Membership) Start() error {
	m.Snapshot()
	m.mu.Lock()
	m.stateChanges = nil // so far the states were only read from disk
	m.mu.Unlock()
	m.started.Store(true)
	m.startedAt = time.Now()
	if err := m.startGossip(); err != nil {
		m.stopMetrics()
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	m.loops.Go(func() { m.runEnrollment(ctx) })
	m.loops.Go(func() { m.runMaintenance(ctx) })
	m.loops.Go(func() { m.runPublisher(ctx, m.broadcastInfo) })
	m.loops.Go(func() { m.runDiscovery(ctx) })
	if m.cfg.ForgetAfter > 0 || m.cfg.ClusterSize > 0 {
		m.loops.Go(func() { m.runForgetting(ctx) })
	}
	return nil
}

// Stop announces that this node stops in good order and is expected back, unless it was removed.
// Then it ends gossip and all goroutines of Start. Later calls do nothing. If other nodes are slow,
// the announcement takes two seconds at most, and a call in progress up to four more.
func (m *Membership) Stop() {
	if m.session.Load() != nil {
		m.stopOnce()
	}
}

func (m *Membership) shutDown() {
	m.stop()
	switch removed := m.ledger.Roster().HasRemoved(m.cfg.ID); {
	case removed:
		m.announceLeaveAtStop()
	case !removed && !m.isEnding.Load():
		m.announceStop()
	}
	m.gossipLock.Lock() // because restartGossip replaces the session
	err := errors.Join(m.session.Load().stop(), m.cfg.Transport.Shutdown())
	m.gossipLock.Unlock()
	if err != nil {
		m.logger.Debug("gossip did not shut down cleanly", "error", err)
	}
	m.loops.Wait()
	m.stopMetrics()
}

// announceLeaveAtStop makes a last attempt if a node that was removed ends before another node
// knows: it is stopped while it leaves, or it has just completed a removal that an earlier attempt
// left behind. Of two members, the remaining one could not find out any more, and would wait for a
// majority for ever.
func (m *Membership) announceLeaveAtStop() {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	if err := m.announceLeave(ctx); err != nil {
		m.logger.Error("exiting before the other members learned that this node left; if they still list it, remove it with snakes forget --force", "error", err)
	}
}

// announceStop announces that this node stops: to all live members directly, and to the others by
// gossip.
func (m *Membership) announceStop() {
	m.update(func() { m.self.Stopped = true })
	m.sendOwnInfo()
	for _, step := range []func(time.Duration) error{m.broadcastInfo, m.leaveGossip} {
		if err := step(callTimeout / 2); err != nil {
			m.logger.Debug("cannot broadcast shutdown", "error", err)
		}
	}
}

// sendOwnInfo sends what this node says about itself to all live members, and waits for them,
// callTimeout/2 at most.
func (m *Membership) sendOwnInfo() {
	m.mu.Lock()
	self := m.self
	m.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout/2)
	defer cancel()
	forAll(m.Snapshot().Members, func(member Member) {
		if member.ID == m.cfg.ID || !member.Live {
			return
		}
		if _, err := m.call(ctx, member.ID, member.Address, message{Self: &self}); err != nil {
			m.logger.Debug("cannot send this node's metadata", "node", member.Name, "error", err)
		}
	})
}

// runPublisher calls broadcast, which is broadcastInfo, whenever what this node says about itself
// has changed. It has its own goroutine, because it waits until the change has been sent.
func (m *Membership) runPublisher(ctx context.Context, broadcast func(timeout time.Duration) error) {
	var sent int64 // info.At of the last broadcast
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.publishSignal:
		}
		m.mu.Lock()
		at := m.self.At
		m.mu.Unlock()
		if at == sent || m.isEnding.Load() {
			continue
		}
		sent = at
		// An update that waits in the queue is not broadcast again. When many nodes have something
		// to send, the queue takes longer than the timeout, and repeated updates would keep all of
		// them gossiping for ever.
		if err := broadcast(m.cfg.ProbeInterval / 2); err != nil && m.gossipedAt.Load() < at {
			// memberlist drops an update if at the same time it refutes old news about this node.
			m.logger.Debug("update not broadcast yet", "error", err)
			sent = 0
			notify(m.publishSignal)
		}
	}
}

// broadcastInfo lets gossip spread what this node says about itself. memberlist's UpdateNode reads
// what it writes without a lock, so there is only one call at a time.
func (m *Membership) broadcastInfo(timeout time.Duration) error {
	m.gossipLock.Lock()
	defer m.gossipLock.Unlock()
	return m.gossipList().UpdateNode(timeout)
}

func (m *Membership) leaveGossip(timeout time.Duration) error {
	m.gossipLock.Lock()
	defer m.gossipLock.Unlock()
	return m.gossipList().Leave(timeout)
}

// runMaintenance maintains the cluster whenever something has changed, and periodically.
func (m *Membership) runMaintenance(ctx context.Context) {
	var saved savedInfos
	var work pendingWork
	var foreignLoggedAt time.Time
	for {
		isRunning := m.awaitChange(ctx, m.maintainSignal)
		m.saveMembers(&saved, !isRunning)
		m.trackAbsentNodes()
		if !isRunning {
			return
		}
		m.findCluster(ctx)
		m.maintainRoster(ctx, &work)
		m.expireNewcomers()
		m.avoidDuplicateName(ctx)
		m.failRefusingNodes(ctx)
		m.reportForeignNodes(&foreignLoggedAt)
		m.rounds.Add(1)
	}
}
