package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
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

// gossipPool runs memberlist at this node's advertised address, and restarts it when that changes.
type gossipPool struct {
	*env
	view gossipView

	delegate gossipHandler
	// address is this node's advertised address. Only New and runDiscovery set it.
	address atomic.Pointer[advertise.Address]
	session atomic.Pointer[gossipSession] // nil before Start
	// gossipLock is held while session is replaced or stopped, and during UpdateNode.
	gossipLock chanLock
	// hasMoved is set from when session is replaced until its peers have been dialed again. Only
	// runDiscovery uses it.
	hasMoved     bool
	keyring      *memberlist.Keyring // nil if gossip is not encrypted
	keyringMu    sync.Mutex          // held while keyring changes
	measurements measurements
}

// gossipView is the part of a Membership that gossipPool uses.
type gossipView interface {
	knownAddresses(ctx context.Context) []netip.AddrPort
	updatePeers(change func(id string, p *peer))
	updateSelf(change func(*info))
}

// gossipHandler receives the callbacks of memberlist.
type gossipHandler interface {
	memberlist.Delegate
	memberlist.MergeDelegate
	memberlist.AliveDelegate
	memberlist.PingDelegate
	handleNode(n *memberlist.Node, gossiping bool)
}

// gossipSession is one memberlist instance, which is bound to one advertised address. memberlist
// cannot change its address, and peers reject a new address for a node that they consider alive.
// When its address changes, a node therefore leaves the gossip pool and rejoins with a new session.
type gossipSession struct {
	Transport
	link     Link
	delegate gossipHandler
	list     *memberlist.Memberlist
	log      *memberlistLog
	ended    atomic.Bool
}

// startGossip starts a session at the current address.
func (g *gossipPool) startGossip() error {
	s := &gossipSession{
		Transport: g.cfg.Transport,
		delegate:  g.delegate,
		link:      g.cfg.Link,
		log:       &memberlistLog{logger: g.cfg.Logger.Named("memberlist")},
	}
	conf, err := g.memberlistConfig(s)
	if err != nil {
		return err
	}
	s.list, err = memberlist.Create(conf)
	if err != nil {
		return err
	}
	g.session.Store(s)
	return nil
}

// gossipList returns the current memberlist.
func (g *gossipPool) gossipList() *memberlist.Memberlist { return g.session.Load().list }

// DialAddressTimeout implements memberlist.NodeAwareTransport. memberlist sends its full state over
// the connection, so this first checks that the intended node is at the address. If the check
// itself fails, the node may just be slow, and is dialed anyway.
func (v *gossipSession) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if to.Name != "" {
		ctx, cancel := context.WithTimeout(context.Background(), timeout/2)
		defer cancel()
		if id, err := v.link.Identify(ctx, to.Addr); err == nil && id != to.Name {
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
func (g *gossipPool) findAddress(ctx context.Context) (advertise.Address, error) {
	var last netip.Addr
	if p := g.address.Load(); p != nil {
		last = p.IP
	}
	var others []netip.Addr
	for _, a := range g.view.knownAddresses(ctx) {
		others = append(others, a.Addr())
	}
	return g.cfg.Locator.Find(ctx, last, others)
}

// updateAddress determines the advertised address again. If it has changed, updateAddress announces
// it, and restarts gossip if the IP address or port differs.
func (g *gossipPool) updateAddress(ctx context.Context) {
	before := g.address.Load()
	now, err := g.findAddress(ctx)
	if err != nil {
		g.warnOnce("cannot determine the address to advertise; keeping the previous address", err)
		return
	}
	if now == *before {
		return
	}
	g.logger.Info("advertised address changed", "address", now.HostPort, "ip", now.IP, "before", before.HostPort)
	g.address.Store(&now)
	g.view.updateSelf(func(self *info) { self.Address = now.HostPort })
	if now.IP == before.IP && portOf(now) == portOf(*before) {
		return
	}
	if err := g.restartGossip(ctx); err != nil {
		g.logger.Error("cannot start gossip at the new address; retrying", "error", err)
		g.address.Store(before)
	}
}

func portOf(a advertise.Address) string {
	_, port, _ := net.SplitHostPort(a.HostPort) // Find returns a valid HOST:PORT
	return port
}

// restartGossip replaces the session, and marks all gossiping peers to be dialed again.
func (g *gossipPool) restartGossip(ctx context.Context) error {
	g.gossipLock.Lock()
	defer g.gossipLock.Unlock()
	if ctx.Err() != nil {
		return nil // Stop announces the shutdown from the previous address
	}
	old := g.session.Load()
	if !old.ended.Load() {
		// Leave first. Otherwise peers accept the new address only after declaring the old one
		// dead.
		err := old.list.Leave(g.cfg.ProbeInterval / 2)
		if err = errors.Join(err, old.stop()); err != nil {
			g.logger.Debug("gossip did not shut down cleanly at the old address", "error", err)
		}
	}
	if err := g.startGossip(); err != nil {
		return err
	}
	g.view.updatePeers(func(_ string, p *peer) { p.mustDial = p.mustDial || p.gossiping })
	g.hasMoved = true
	return nil
}

// dropStaleGossip clears the gossiping flag of the peers that the previous session knew and the
// current one does not.
func (g *gossipPool) dropStaleGossip() {
	if !g.hasMoved {
		return
	}
	g.hasMoved = false
	met := make(map[string]bool)
	for _, n := range g.gossipList().Members() {
		met[n.Name] = true
	}
	g.view.updatePeers(func(id string, p *peer) { p.gossiping = p.gossiping && met[id] })
}

// stopGossip stops the session and the transport.
func (g *gossipPool) stopGossip() error {
	g.gossipLock.Lock() // because restartGossip replaces the session
	defer g.gossipLock.Unlock()
	return errors.Join(g.session.Load().stop(), g.cfg.Transport.Shutdown())
}

// broadcastInfo passes this node's info to gossip. Calls are serialized, because memberlist's
// UpdateNode reads the node's state without a lock.
func (g *gossipPool) broadcastInfo(timeout time.Duration) error {
	g.gossipLock.Lock()
	defer g.gossipLock.Unlock()
	return g.gossipList().UpdateNode(timeout)
}

func (g *gossipPool) leaveGossip(timeout time.Duration) error {
	g.gossipLock.Lock()
	defer g.gossipLock.Unlock()
	session := g.session.Load()
	if session.ended.Load() {
		return nil // restartGossip has left and could not start again, and memberlist would panic
	}
	return session.list.Leave(timeout)
}
