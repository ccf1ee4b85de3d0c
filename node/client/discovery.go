package client

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/sleep"
)

const (
	// discoveryInterval is how often a client refreshes the members, and discoveryRetry how soon it
	// retries after a failure.
	discoveryInterval = 10 * time.Second
	discoveryRetry    = time.Second
	// discoveryTimeout limits one refresh.
	discoveryTimeout = 10 * time.Second
)

var errTokenInClear = errors.New("the servers use https but the members do not, " +
	"so the token would be sent in clear text")

// serverList holds the servers of a client and of its sessions. It is safe for concurrent use.
type serverList struct {
	configured []*url.URL
	// current starts with the configured servers. A server keeps its pointer while it is in the
	// list.
	current atomic.Pointer[[]*url.URL]
	// discovered is closed after the first attempt to discover the members. It is nil without
	// discovery.
	discovered chan struct{}
	err        atomic.Pointer[error] // the result of the last attempt
	// keptAlive maps a host to the time of its last response that kept the connection open.
	keptAlive sync.Map
}

func newServerList(configured []*url.URL) *serverList {
	l := &serverList{configured: configured}
	l.current.Store(&configured)
	return l
}

// load returns the servers. The caller must not modify the slice.
func (l *serverList) load() []*url.URL { return *l.current.Load() }

// awaitDiscovery waits for the first attempt to discover the members, so that a client can fail
// over as soon as one call has succeeded.
func (l *serverList) awaitDiscovery(ctx context.Context) {
	if l.discovered != nil {
		select {
		case <-l.discovered:
		case <-ctx.Done():
		}
	}
}

// update replaces the discovered servers by the nodes in m. A node without a majority
// may know only some of the members, so its list only adds servers.
func (l *serverList) update(m Members) {
	old := l.load()
	next := slices.Clone(l.configured)
	add := func(server *url.URL) {
		isSame := func(other *url.URL) bool { return other.String() == server.String() }
		if i := slices.IndexFunc(old, isSame); i >= 0 {
			server = old[i]
		}
		if !slices.ContainsFunc(next, isSame) {
			next = append(next, server)
		}
	}
	for _, member := range failoverOrder(m.Members) {
		add(memberURL(member, m.TLS))
	}
	if !m.Writable {
		for _, server := range old {
			add(server)
		}
	}
	l.current.Store(&next)
}

// failoverOrder returns the nodes in the order in which a client tries them: live members, live
// replicas, and then the other members. Replicas that are not alive are omitted, because most of them
// never return.
func failoverOrder(nodes []Member) []Member {
	var alive, replicas, others []Member
	for _, node := range nodes {
		switch {
		case node.Address == "":
		case node.State == "alive" && node.IsReplica():
			replicas = append(replicas, node)
		case node.State == "alive":
			alive = append(alive, node)
		case !node.IsReplica():
			others = append(others, node)
		}
	}
	return slices.Concat(alive, replicas, others)
}

// startDiscovery keeps the server list of c current until Close.
func (c *Client) startDiscovery() {
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	c.stopDiscovery = func() {
		cancel()
		<-stopped
	}
	c.servers.discovered = make(chan struct{})
	go func() {
		defer close(stopped)
		err := c.discover(ctx)
		close(c.servers.discovered)
		for {
			pause := discoveryInterval
			if err != nil {
				pause = discoveryRetry
			}
			if sleep.For(ctx, pause) != nil {
				return
			}
			err = c.discover(ctx)
		}
	}()
}

// discover refreshes the server list once.
func (c *Client) discover(ctx context.Context) (err error) {
	defer func() { c.servers.err.Store(&err) }()
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	asking := c.withServers(c.serversInOrder()) // c itself would wait for this call
	m, err := asking.Members(ctx)
	if err == nil && !c.canContactMembers(m.TLS) {
		err = errTokenInClear
	}
	if err != nil {
		return fmt.Errorf("discover the members: %w", err)
	}
	c.servers.update(m)
	if responder := asking.firstServer.Load(); m.Writable {
		c.firstServer.CompareAndSwap(nil, responder)
	} else {
		c.firstServer.CompareAndSwap(responder, c.serverAfter(responder)) // another member may know more
	}
	return nil
}

// DiscoveryError returns why the last attempt to discover the members failed. It returns nil if
// that attempt succeeded, if none has finished yet, or if [Config].Discover is not set. After a
// failure the client continues with the servers that it knows.
func (c *Client) DiscoveryError() error {
	if err := c.servers.err.Load(); err != nil {
		return *err
	}
	return nil
}
