//go:build !linux

package cluster

import (
	"context"
	"errors"
	"net"
	"testing"
)

var errNoNamespaces = errors.New("network namespaces: only Linux has them")

// virtualNetwork does not exist on this system: newVirtualNetwork always fails.
type virtualNetwork struct{}

// namespace is always nil on this system, which means the test's own network.
type namespace struct{}

func newVirtualNetwork(Network) (*virtualNetwork, error)     { return nil, errNoNamespaces }
func (*virtualNetwork) addNode() (*namespace, string, error) { return nil, "", errNoNamespaces }
func (*virtualNetwork) block(from, to int) error             { return errNoNamespaces }
func (*virtualNetwork) shape(from, to int, how Link)         {}
func (*virtualNetwork) heal() error                          { return errNoNamespaces }
func (*virtualNetwork) close() error                         { return nil }
func (*namespace) do(f func() error) error                   { return f() }

func newLoopbackNamespace(testing.TB) (*namespace, error) { return nil, errNoNamespaces }

func (*namespace) dial(ctx context.Context, network, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, address)
}
