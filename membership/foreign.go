package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// A foreign node belongs to a cluster with the same name as this node's, but a different id. Two
// such clusters never merge, and clients cannot distinguish them, so both sides report the contact
// until an operator resolves it.

const (
	// foreignRounds is the number of Config.RejoinEvery intervals without contact after which a
	// foreign node is forgotten.
	foreignRounds = 5
	// maxForeignNodes limits the number of foreign nodes that are recorded.
	maxForeignNodes = 64
)

// errOtherName means that the node at an address has a different cluster name.
var errOtherName = errors.New("node has a different cluster name")

// foreignContact records when this node first and last had contact with a foreign node.
type foreignContact struct{ first, last time.Time }

// recordForeignNode records a contact with the foreign node at address.
func (m *Membership) recordForeignNode(address string) {
	if validAddress(address) != nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	contact, known := m.foreignContacts[address]
	if !known && len(m.foreignContacts) >= maxForeignNodes {
		return
	}
	contact.last = time.Now()
	if !known {
		contact.first = contact.last
	}
	m.foreignContacts[address] = contact
}

// pingStranger pings a node that is not enrolled in this cluster. If that node is foreign, both
// sides record the contact, and the error is ErrOtherCluster.
func (m *Membership) pingStranger(ctx context.Context, id, address string) error {
	a, err := m.call(ctx, id, address, message{Ping: true, ClusterName: m.cfg.Cluster})
	if a.OtherName {
		return errOtherName
	}
	if errors.Is(err, ErrOtherCluster) {
		m.recordForeignNode(address)
	}
	return err
}

// anyForeignNode returns the address of a foreign node with which there was recent contact.
func (m *Membership) anyForeignNode() (address string, found bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.foreignContacts) == 0 {
		return "", false
	}
	return slices.Min(slices.Collect(maps.Keys(m.foreignContacts))), true
}

// reportForeignNodes updates Snapshot.Foreign, and logs an error every warnEvery while it is not
// empty. loggedAt is the time of the last such error.
//
// A node is reported only after contacts in two rounds of dialing, because a single-node cluster
// that is about to join this one is foreign for a moment.
func (m *Membership) reportForeignNodes(loggedAt *time.Time) {
	s := m.Snapshot()
	var addresses []string
	m.mu.Lock()
	for address, contact := range m.foreignContacts {
		hasJoined := slices.ContainsFunc(s.Members, func(member Member) bool {
			return member.ID != s.Self && member.Live && member.Address == address
		})
		switch {
		case hasJoined || time.Since(contact.last) >= foreignRounds*m.cfg.RejoinEvery:
			delete(m.foreignContacts, address)
		case s.Joined() && contact.last.Sub(contact.first) >= m.cfg.RejoinEvery/2:
			addresses = append(addresses, address)
		}
	}
	m.mu.Unlock()
	slices.Sort(addresses)
	if !slices.Equal(addresses, s.Foreign) {
		m.update(func() { m.foreign = addresses })
	}
	switch {
	case len(addresses) == 0 && len(s.Foreign) > 0:
		*loggedAt = time.Time{}
		m.logger.Info("no more contact with another cluster of the same name")
	case len(addresses) > 0 && time.Since(*loggedAt) >= warnEvery:
		*loggedAt = time.Now()
		m.logger.Error("two clusters have the same name and do not share data; choose one to keep, stop the nodes of "+
			"the other, move their data directories aside, and start them with --join and --join-only",
			"cluster", m.cfg.Cluster, "cluster_id", s.ClusterID, "other_nodes", addresses)
	}
}

// explainForeignNode returns the error that JoinProblem reports on a single-node cluster that has had
// contact with the foreign node at address.
func explainForeignNode(address string) error {
	return fmt.Errorf("this node is a single-node cluster, but another cluster with the same name, at %s, "+
		"expects a member at this address; if this node is that member and lost its data, start it with --join; "+
		"otherwise forget the member in that cluster, or choose a different --cluster", address)
}
