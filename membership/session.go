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

// Locator finds out at which address others reach this node. last is its previous address, and
// others are the addresses of other nodes. In production it is an [advertise.Finder]. Calls do not
// overlap.
type Locator interface {
	Find(ctx context.Context, last netip.Addr, others []netip.Addr) (advertise.Address, error)
	// Changed reports whether Find may return another result now.
	Changed() bool
}

// gossipSession is this node's part in gossip from one address. A memberlist keeps its initial
// address, and others reject a new address of a node as long as they consider the node alive. So
// after a change of its address, a node leaves the gossip and joins it again.
type gossipSession struct {
	Transport
	delegate gossipDelegate
	list     *memberlist.Memberlist
	log      *memberlistLog
	ended    atomic.Bool
}

// startGossip begins to gossip from the current address.
func (m *Membership) startGossip() error {
	s := &gossipSession{Transport: m.cfg.Transport, delegate: gossipDelegate{m}, log: &memberlistLog{logger: m.cfg.Logger.Named("memberlist")}}
	conf, err := m.memberlistConfig(s)
	if err != nil {
		return err
	}
	if s.list, err = memberlist.Create(conf); err != nil {
		return err
	}
	m.session.Store(s)
	return nil
}

// gossipList returns the current memberlist.
func (m *Membership) gossipList() *memberlist.Memberlist { return m.session.Load().list }

// DialAddressTimeout implements memberlist.NodeAwareTransport. Over such a connection this node
// sends everything it knows, so it first makes sure that the node at the address is the intended
// one. A node that does not identify itself may be slow, and is dialed.
func (v *gossipSession) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if to.Name != "" {
		ctx, cancel := context.WithTimeout(context.Background(), timeout/2)
		defer cancel()
		if id, err := v.delegate.cfg.Link.Identify(ctx, to.Addr); err == nil && id != to.Name {
			return nil, fmt.Errorf("dial %s: %w", to.Addr, errForeignNode)
		}
	}
	return v.Transport.DialAddressTimeout(to, timeout)
}

// Shutdown implements memberlist.Transport. It leaves the transport open for the next session.
func (v *gossipSession) Shutdown() error {
	v.ended.Store(true)
	return nil
}

// stop ends gossip without notifying others, and drops all later lines of memberlist's log.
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

// handleNode ignores events after the session has ended, because memberlist then still declares
// nodes dead that it suspected.
func (v *gossipSession) handleNode(n *memberlist.Node, gossiping bool) {
	if !v.ended.Load() {
		v.delegate.handleNode(n, gossiping)
	}
}

// findAddress returns the address at which others reach this node now.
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

// knownAddresses returns the addresses of all nodes that this one knows, or knew when it last had a
// cluster. If there are none, it returns those of the seeds.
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

// updateAddress finds out at which address others reach this node, and announces a new one.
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
	_, port, _ := net.SplitHostPort(a.HostPort) // Find has joined them
	return port
}

// restartGossip begins a new session, and marks all nodes that gossiped with this one to be dialed.
func (m *Membership) restartGossip(ctx context.Context) error {
	m.gossipLock.Lock()
	defer m.gossipLock.Unlock()
	if ctx.Err() != nil {
		return nil // this node stops, and announces that from its previous address
	}
	old := m.session.Load()
	if !old.ended.Load() {
		// Otherwise others would first have to declare the old address dead.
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

// dropStaleGossip marks members as not gossiping if they gossiped in the previous session and are
// not in the current one.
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
