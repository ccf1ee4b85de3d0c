package cluster

import (
	"context"
	"net"
	"testing"
)

// PrivateNetwork is a network stack that has only a loopback interface. Tests that need the same
// fixed port can run in parallel, each in its own PrivateNetwork.
//
// The zero value is the network of the test process.
type PrivateNetwork struct{ ns *namespace }

// NewPrivateNetwork creates a network stack that lasts until the test finishes. It returns an error
// without Linux, root and iproute2.
func NewPrivateNetwork(t testing.TB) (PrivateNetwork, error) {
	ns, err := newLoopbackNamespace(t)
	return PrivateNetwork{ns}, err
}

// Do calls f. Processes and sockets that f creates in its own goroutine belong to this network.
func (n PrivateNetwork) Do(f func() error) error { return n.ns.do(f) }

// Dial connects to an IP address and port in this network.
func (n PrivateNetwork) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return n.ns.dial(ctx, network, address)
}
