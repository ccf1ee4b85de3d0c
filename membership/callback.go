package membership

import (
	"context"
	"fmt"
	"net"
)

// needsCallBack reports whether this node may join only once a member can reach it. The members cannot pull from an
// unreachable node, so it would block purging until they removed it, and would then copy all data again.
func (m *Membership) needsCallBack() bool {
	return m.cfg.Replica && m.ledger.Roster().IsZero() || m.lostCluster()
}

// callBack reports whether the sender of a message responds at its advertised address.
func (m *Membership) callBack(ctx context.Context, h Hello) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout/2) // the sender waits for callTimeout
	defer cancel()
	return m.isReachable(ctx, Member{ID: h.ID, Address: h.Address})
}

// checkCallBack reports whether the member host can reach this node, given its response a. Any request from the
// member is proof too, because a distant one cannot finish its ping in time.
func (m *Membership) checkCallBack(host string, a response) bool {
	if p, _ := m.peerOf(host); !a.Unreachable || !p.requestedAt.IsZero() {
		return true
	}
	err := UnreachableError("the members", m.Hello().Address)
	if m.unreachable.Swap(&err) != nil { // the first ping may just have been slow
		m.warnOnce("waiting to join the cluster", err)
	}
	return false
}

// UnreachableError returns the advice for a node that others cannot connect to at its advertised address.
func UnreachableError(others, address string) error {
	_, port, _ := net.SplitHostPort(address) // an advertised address is valid
	return fmt.Errorf("%s cannot reach this node at %s; allow TCP and UDP to port %s on this machine, "+
		"or correct --advertise", others, address, port)
}
