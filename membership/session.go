package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/protocol7/snakes/membership/advertise"
)

// Locator determines the address at which other nodes reach this one. In production it is an
// [advertise.Finder]. Its methods are not called concurrently.
type Locator interface {
	// Find returns the address to advertise. last is the previous address, and others are the
	// addresses of other nodes.
	Find(ctx context.Context, last netip.Addr, others []netip.Addr) (advertise.Address, error)
	// Changed reports whether Find may now return a different result.
	Changed() bool
}

// gossipSession is one memberlist instance, which is bound to one advertised address. memberlist
// cannot change its address, and peers reject a new address for a node that they consider alive.
// When its address changes, a node therefore leaves the gossip pool and rejoins with a new session.
type gossipSession struct {
	Transport
	delegate gossipDelegate
	list     *memberlist.Memberlist
	log      *memberlistLog
	ended    atomic.Bool
}

// startGossip starts a session at the current address.
func (m *Membership) startGossip() error {
	s := &gossipSession{
		Transport: m.cfg.Transport,
		delegate:  gossipDelegate{m},
		log:       &memberlistLog{logger: m.cfg.Logger.Named("memberlist")},
	}
	conf, err := m.memberlistConfig(s)
	if err != nil {
		return err
	}
	s.list, err = memberlist.Create(conf)
	if err != nil {
		return err
	}
	m.session.Store(s)
	return nil
}

// gossipList returns the current memberlist.
func (m *Membership) gossipList() *memberlist.Memberlist { return m.session.Load().list }

// DialAddressTimeout implements memberlist.NodeAwareTransport. memberlist sends its full state over
// the connection, so this first checks that the intended node is at the address. If the check
// itself fails, the node may just be slow, and is dialed anyway.
func (v *gossipSession) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if to.Name != "" {
		ctx, cancel := context.WithTimeout(context.Background(), timeout/2)
		defer cancel()
		if id, err := v.delegate.cfg.Link.Identify(ctx, to.Addr); err == nil && id != to.Name {
			return nil, fmt.Errorf("dial %s: %w", to.Addr, errUnexpectedNode)
		}
	}
	return v.Transport.DialAddressTimeout(to, timeout)
}

// Shutdown implements memberlist.Transport. It leaves the transport open for the next session.
func (v *gossipSession) Shutdown() error {
	v.ended.Store(true)
	return nil
}

// stop shuts down memberlist without notifying other nodes, and silences its log.
func (v *gossipSession) stop() error {
	v.log.stop()
	return v.list.Shutdown()
}

// NotifyJoin implements memberlist.EventDelegate.
func (v *gossipSession) NotifyJoin(n *memberlist.Node) { v.handleNode(n, true) }

// NotifyUpdate implements memberlist.EventDelegate.
func (v *gossipSession) NotifyUpdate(n *memberlist.Node) { v.handleNode(n, true) }

// NotifyLeave implements memberlist.EventDelegate.
func (v *gossipSession) NotifyLeave(n *memberlist.Node) { v.handleNode(n, false) }

// handleNode forwards an event unless the session has stopped. A stopped memberlist still declares
// the nodes dead that it suspected.
func (v *gossipSession) handleNode(n *memberlist.Node, gossiping bool) {
	if !v.ended.Load() {
		v.delegate.handleNode(n, gossiping)
	}
}

// findAddress returns the address that this node should advertise now.
func (m *Membership) findAddress(ctx context.Context) (advertise.Address, error) {
	var last netip.Addr
	if p := m.address.Load(); p != nil {
		last = p.IP
	}
	var others []netip.Addr
	for _, a := range m.knownAddresses(ctx) {
		others = append(others, a.Addr())
	}
	return m.cfg.Locator.Find(ctx, last, others)
}

// knownAddresses returns the addresses of all peers and previous members, or those of the seeds if
// there are none.
func (m *Membership) knownAddresses(ctx context.Context) []netip.AddrPort {
	m.mu.Lock()
	var addresses []string
	for _, p := range m.peers {
		addresses = append(addresses, p.info.Address)
	}
	for _, i := range m.previousMembers {
		addresses = append(addresses, i.Address)
	}
	m.mu.Unlock()
	if len(addresses) == 0 {
		addresses = m.cfg.Seeds
	}
	return resolveAll(ctx, addresses)
}

// updateAddress determines the advertised address again. If it has changed, updateAddress announces
// it, and restarts gossip if the IP address or port differs.
func (m *Membership) updateAddress(ctx context.Context) {
	before := m.address.Load()
	now, err := m.findAddress(ctx)
	if err != nil {
		m.warnOnce("cannot determine the address to advertise; keeping the previous address", err)
		return
	}
	if now == *before {
		return
	}
	m.logger.Info("advertised address changed", "address", now.HostPort, "ip", now.IP, "before", before.HostPort)
	m.address.Store(&now)
	m.update(func() { m.self.Address = now.HostPort })
	if now.IP == before.IP && portOf(now) == portOf(*before) {
		return
	}
	if err := m.restartGossip(ctx); err != nil {
		m.logger.Error("cannot start gossip at the new address; retrying", "error", err)
		m.address.Store(before)
	}
}

func portOf(a advertise.Address) string {
	_, port, _ := net.SplitHostPort(a.HostPort) // Find returns a valid HOST:PORT
	return port
}

// restartGossip replaces the session, and marks all gossiping peers to be dialed again.
func (m *Membership) restartGossip(ctx context.Context) error {
	m.gossipLock.Lock()
	defer m.gossipLock.Unlock()
	if ctx.Err() != nil {
		return nil // Stop announces the shutdown from the previous address
	}
	old := m.session.Load()
	if !old.ended.Load() {
		// Leave first. Otherwise peers accept the new address only after declaring the old one
		// dead.
		err := old.list.Leave(m.cfg.ProbeInterval / 2)
		if err = errors.Join(err, old.stop()); err != nil {
			m.logger.Debug("gossip did not shut down cleanly at the old address", "error", err)
		}
	}
	if err := m.startGossip(); err != nil {
		return err
	}
	m.update(func() {
		for _, p := range m.peers {
			p.mustDial = p.mustDial || p.gossiping
		}
	})
	m.hasMoved = true
	return nil
}

// dropStaleGossip clears the gossiping flag of the peers that the previous session knew and the
// current one does not.
func (m *Membership) dropStaleGossip() {
	if !m.hasMoved {
		return
	}
	m.hasMoved = false
	met := make(map[string]bool)
	for _, n := range m.gossipList().Members() {
		met[n.Name] = true
	}
	m.update(func() {
		for id, p := range m.peers {
			p.gossiping = p.gossiping && met[id]
		}
	})
}
