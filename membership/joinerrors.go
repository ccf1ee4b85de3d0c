package membership

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
)

// joinErrors explain errors of memberlist, which only keeps the text of those of connections.
var joinErrors = []struct {
	said, means string
	answers     bool // something answers at the address, which may be no node
}{
	{"encryption is not configured", "it has a cluster secret, but this node has none", true},
	{"remote state is not encrypted", "it has no cluster secret, but this node has one", true},
	{"no installed keys", "it has a different cluster secret or cluster name", true},
	{"EOF", hangsUp, true},
	{syscall.ECONNRESET.Error(), hangsUp, true},
	{syscall.EPIPE.Error(), hangsUp, true},
	{syscall.ECONNREFUSED.Error(), "connection refused: nothing is listening there, or a firewall rejects connections", false},
	{"read tcp", "the connection was accepted, but no node responded: the address is wrong, or the node hangs", false},
	{"i/o timeout", "connection timed out: a firewall drops the traffic, the address is wrong, or the machine is off", false},
	{syscall.EHOSTUNREACH.Error(), "no route to host", false},
	{syscall.ENETUNREACH.Error(), "network is unreachable", false},
}

const hangsUp = "it has a different cluster name, or is still loading its data"

// explainJoinError returns in words why the node at an address could not be joined.
func (m *Membership) explainJoinError(ctx context.Context, address string, err error) string {
	for _, row := range joinErrors {
		switch {
		case !strings.Contains(err.Error(), row.said):
		case row.answers && !m.cfg.IsNode(ctx, address):
			return "the service at that address is not a snakes node"
		default:
			return row.means
		}
	}
	said := strings.Join(strings.Fields(err.Error()), " ") // memberlist puts errors on separate lines
	if _, cause, found := strings.Cut(said, address+": "); found {
		return cause
	}
	return said
}

// problemsByCause has the addresses where no node could be joined, by cause.
type problemsByCause map[string][]string

func (r problemsByCause) add(place, why string) { r[why] = append(r[why], place) }

// toError returns an error with all problems, or nil if there are none.
func (r problemsByCause) toError() error {
	var all []string
	for why, places := range r {
		slices.Sort(places)
		all = append(all, strings.Join(places, ", ")+": "+why)
	}
	if all == nil {
		return nil
	}
	slices.Sort(all)
	return errors.New(strings.Join(all, "; "))
}
