package membership

import (
	"context"
	"errors"
	"strings"

	"github.com/protocol7/snakes/membership/transport"
)

// joinErrors maps errors from memberlist's Join to explanations for operators. It matches on text,
// because memberlist does not wrap the underlying errors.
var joinErrors = []struct {
	text, explanation string
	responded         bool // a server responded, although it may not be a node
}{
	{"encryption is not configured", "it has a cluster secret, but this node has none", true},
	{"remote state is not encrypted", "it has no cluster secret, but this node has one", true},
	{"no installed keys", "it has a different cluster secret or cluster name", true},
	{"EOF", closesConnection, true},
	{transport.ErrReset.Error(), closesConnection, true},
	{transport.ErrBrokenPipe.Error(), closesConnection, true},
	{
		transport.ErrRefused.Error(),
		"connection refused: nothing is listening there, or a firewall rejects connections", false,
	},
	{"read tcp", "the connection was accepted, but no node responded: the address is wrong, or the node hangs", false},
	{
		"i/o timeout",
		"connection timed out: a firewall drops the traffic, the address is wrong, or the machine is off", false,
	},
	{transport.ErrHostUnreachable.Error(), "no route to host", false},
	{transport.ErrNetworkUnreachable.Error(), "network is unreachable", false},
}

// closesConnection explains an address that accepts a connection and then closes it.
const closesConnection = "it has a different cluster name, or is still loading its data"

// explainJoinError describes for operators why the node at address could not be joined. isNode
// reports whether it has identified itself as a snakes node.
func (d *dialer) explainJoinError(ctx context.Context, address string, err error) (cause string, isNode bool) {
	for _, row := range joinErrors {
		if !strings.Contains(err.Error(), row.text) {
			continue
		}
		if !row.responded {
			return row.explanation, false
		}
		isNode, unknown := d.cfg.IsNode(ctx, address)
		if !isNode && unknown == nil {
			return "the service at that address is not a snakes node", false
		}
		return row.explanation, isNode
	}
	if !errors.Is(err, errCopy) && !errors.Is(err, errUnexpectedNode) { // neither is a node to join
		isNode, _ = d.cfg.IsNode(ctx, address) // false if it is unknown
	}
	text := strings.Join(strings.Fields(err.Error()), " ") // memberlist puts errors on separate lines
	if _, cause, found := strings.Cut(text, address+": "); found {
		return cause, isNode
	}
	return text, isNode
}
