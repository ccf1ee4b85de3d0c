package node

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"

	"github.com/protocol7/snakes/membership/advertise"
	"github.com/protocol7/snakes/membership/nearby"
	"github.com/protocol7/snakes/membership/transport"
	"github.com/protocol7/snakes/node/internal/cluster/addresses"
	"github.com/protocol7/snakes/node/internal/cluster/lookup"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/frontend/credentials"
	"github.com/protocol7/snakes/node/internal/http/web"
)

// endpoint is how clients and other nodes find and reach a node.
type endpoint struct {
	name    string // the name at startup; Name returns the current one
	address string // the advertised address at startup; Address returns the current one
	port    int    // the port that the node listens on

	resolver *lookup.Resolver
	finder   *advertise.Finder
	beacon   *nearby.Beacon // nil unless Config.Join contains mdns
	tls      *credentials.Endpoint

	inProcess <-chan net.Conn // delivers the connections of Server.Client; nil without a Server
	isOpened  atomic.Bool     // the data has been loaded; gossip is ignored until then
}

// listen opens the port as node id, and determines the node's name and advertised address. Under
// Serve, it waits for an address that does not exist yet, until ctx is done.
func (n *Node) listen(ctx context.Context, id string) (err error) {
	n.id = id
	n.endpoint.tls, err = n.credentials.NewEndpoint(id)
	if err != nil {
		return err
	}
	openPort := func() error {
		n.transport, err = transport.Listen(transport.Config{
			Bind: n.cfg.listenAddress(), Logger: n.logger, MaxUnclaimed: n.connections.Unclaimed,
			Allow: func(netip.AddrPort) bool { return n.endpoint.isOpened.Load() }, IsUrgent: web.IsUrgent,
			InProcess: n.endpoint.inProcess,
		})
		return err
	}
	if err := n.awaitResource(ctx, openPort, func() bool { return addresses.IsRemote(n.cfg.Bind) }); err != nil {
		return err
	}
	bound := n.transport.Addr()
	n.endpoint.port = int(bound.Port())
	n.endpoint.name = addresses.NodeName(n.cfg.Name, bound.Port())
	n.endpoint.finder = &advertise.Finder{Listening: bound, LookupHost: n.endpoint.resolver.Host}
	if n.cfg.Advertise != "" {
		n.endpoint.finder.Configured, err = addresses.Parse(n.cfg.Advertise, n.endpoint.port)
		if err != nil {
			return err
		}
	}
	err = n.awaitResource(ctx, func() error {
		place, err := n.endpoint.finder.Find(ctx, netip.Addr{}, nil)
		n.endpoint.address = place.HostPort
		if err != nil {
			return fmt.Errorf("advertise: %w", err)
		}
		return nil
	}, func() bool { return true })
	if err != nil {
		return err
	}
	seeds, _ := addresses.ParseSeeds(n.cfg.Join, DefaultPort) // Validate has checked them
	return asUsageError(n.endpoint.tls.FindHosts(bound.Addr(), n.endpoint.address, n.cfg.extraHosts(), seeds))
}

// newListener returns a listener for the HTTP connections to this node's port, including TLS
// connections if there is a secret. Connections that speak the Redis protocol are passed to
// serveRedis instead. If several listeners exist, each connection goes to one of them.
func (n *Node) newListener(serveRedis func(*clientconn.Conn)) net.Listener {
	hosts := append(n.cfg.extraHosts(), "localhost", "127.0.0.1", "::1", n.cfg.Bind, n.cfg.Name)
	config := n.endpoint.tls.TLSConfig(hosts, n.newIdentifier())
	return clientconn.SplitHTTP(n.connections.Listen(n.transport.Requests(), config, n.logger.Named("http")),
		serveRedis)
}

// newIdentifier returns a function that reports the node's current name and advertised address.
// They are constant while the node has no membership, for example while it loads its data.
func (n *Node) newIdentifier() func() (name, address string) {
	if n.membership != nil {
		return func() (string, string) { return n.Name(), n.Address() }
	}
	name, address := n.endpoint.name, n.endpoint.address
	return func() (string, string) { return name, address }
}
