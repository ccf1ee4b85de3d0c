package membertest

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/membership/transport"
)

// Simulate runs a test in a testing/synctest bubble.
func Simulate(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// A memberlist probe in progress only returns when it times out, and the fake clock stops
		// when the bubble's root goroutine returns.
		t.Cleanup(func() { time.Sleep(time.Minute) })
		test(t)
	})
}

// Node is one membership on a network.
type Node struct {
	*membership.Membership
	// Config is the configuration of the node. The caller must not change it.
	Config membership.Config

	net    *Network
	killed atomic.Bool
	close  func()
}

// Start runs a membership with the given configuration on the network, until Kill or Close. It
// generates ID, Origin and Address if they are missing. With synced, the node always announces that
// it is synced, as if it caught up instantly.
func (n *Network) Start(config membership.Config, synced bool) (*Node, error) {
	return n.StartWith(config, synced, func(*membership.Membership) {})
}

// StartWith is like Start, and calls wire before any other goroutine can use the membership.
func (n *Network) StartWith(config membership.Config, synced bool, wire func(*membership.Membership)) (*Node, error) {
	if config.ID == "" {
		config.ID = RandomID()
	}
	if config.Origin == 0 {
		config.Origin = rand.Uint64() | 1
	}
	port, err := n.Listen(config.Address)
	if err != nil {
		return nil, err
	}
	node := &Node{net: n}
	if config.Name == "" {
		config.Name = port.addr.Addr().String()
	}
	config.Address = port.addr.String()
	config.Transport = port
	config.Link = link{n, node}
	if config.LookupHost == nil {
		config.LookupHost = n.lookupHost
	}
	if config.HasRoute == nil {
		config.HasRoute = func(netip.Addr) bool { return true }
	}
	node.Config = config
	node.Membership, err = membership.New(config)
	if err != nil {
		return nil, errors.Join(err, port.Shutdown())
	}
	wire(node.Membership)
	n.mu.Lock()
	n.nodes[config.Address] = node
	n.mu.Unlock()
	ended := make(chan struct{})
	var syncing sync.WaitGroup
	node.close = sync.OnceFunc(func() {
		close(ended)
		syncing.Wait()
		n.mu.Lock()
		delete(n.nodes, config.Address)
		n.mu.Unlock()
		_ = port.Shutdown() // never fails
		node.Stop()
	})
	if err := errors.Join(node.AwaitInvitation(context.Background()), node.Start()); err != nil {
		node.close()
		return nil, err
	}
	if synced {
		syncing.Go(func() { node.sync(ended) })
	}
	return node, nil
}

// sync calls SetSynced whenever the flag has been reset, until ended is closed.
func (n *Node) sync(ended chan struct{}) {
	for {
		if me, _ := n.Snapshot().Member(n.Config.ID); me.Enrolled && !me.Synced {
			n.SetSynced(true)
		}
		select {
		case <-ended:
			return
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// Kill simulates a crash. It stops the node without notifying other nodes, and waits for it.
func (n *Node) Kill() {
	n.killed.Store(true)
	// After a fatal error, Stop announces nothing.
	n.Rejected(membership.ErrRemoved)
	n.close()
}

// Close shuts the node down gracefully and waits for it. It does nothing after Kill.
func (n *Node) Close() {
	if !n.killed.Load() {
		n.Stop()
	}
	n.close()
}

// RandomID returns a random node id.
func RandomID() string {
	b := make([]byte, 16)
	for i := range b {
		b[i] = byte(rand.Uint32())
	}
	return hex.EncodeToString(b)
}

// link implements membership.Link for one node.
type link struct {
	net  *Network
	from *Node
}

// findNode returns the node at an address, after the network latency.
func (l link) findNode(ctx context.Context, address string) (*Node, error) {
	if l.from.killed.Load() {
		return nil, errors.New("this node was killed")
	}
	if err := l.net.AwaitArrival(ctx, l.from.Config.Address, address); err != nil {
		return nil, err
	}
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	if to := l.net.nodes[address]; to != nil {
		return to, nil
	}
	return nil, fmt.Errorf("%s: %w", address, transport.ErrRefused)
}

// Identify implements membership.Link.
func (l link) Identify(ctx context.Context, address string) (string, error) {
	l.net.Messages.add(0)
	to, err := l.findNode(ctx, address)
	if err != nil {
		return "", err
	}
	return to.Config.ID, nil
}

// Send implements membership.Link.
func (l link) Send(ctx context.Context, id, address string, message []byte) ([]byte, error) {
	l.net.Messages.add(len(message))
	to, err := l.findNode(ctx, address)
	if err != nil {
		return nil, err
	}
	l.net.mu.Lock()
	lost := l.net.isLost
	l.net.mu.Unlock()
	if lost != nil && lost(string(message)) {
		return nil, errors.New("message lost")
	}
	if to.Config.ID != id {
		return nil, fmt.Errorf("%s: %w", address, transport.ErrRefused)
	}
	answer, err := to.HandleMessage(ctx, l.from.Hello(), message)
	l.net.Messages.add(len(answer))
	if l.net.Delivered != nil {
		l.net.Delivered(address, string(message))
	}
	if err != nil {
		l.from.Rejected(err)
		return nil, err
	}
	return answer, l.net.AwaitArrival(ctx, address, l.from.Config.Address)
}
