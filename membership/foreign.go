package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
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

// contactTimeout is how long a contact with another cluster is remembered.
func (c *Config) contactTimeout() time.Duration { return foreignRounds * c.RejoinEvery }

// errOtherName means that the node at an address has a different cluster name.
var errOtherName = errors.New("node has a different cluster name")

// foreignContact records when this node first and last had contact with a foreign node.
type foreignContact struct{ first, last time.Time }

// foreignNodes records and reports the recent contacts with foreign nodes.
type foreignNodes struct {
	*env
	view      foreignView
	messenger *messenger

	mu       sync.Mutex                // guards contacts
	contacts map[string]foreignContact // by address
	reported atomicValue[[]string]     // see Snapshot.Foreign
	loggedAt time.Time                 // the last error of reportForeignNodes
}

// foreignView is the part of a Membership that foreignNodes uses.
type foreignView interface {
	Snapshot() *Snapshot
	refresh()
}

// recordForeignNode records a contact with the foreign node at address.
func (f *foreignNodes) recordForeignNode(address string) {
	if validAddress(address) != nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	contact, known := f.contacts[address]
	if !known && len(f.contacts) >= maxForeignNodes {
		return
	}
	contact.last = time.Now()
	if !known {
		contact.first = contact.last
	}
	f.contacts[address] = contact
}

// pingStranger pings a node that is not enrolled in this cluster. If that node is foreign, both
// sides record the contact, and the error is ErrOtherCluster. i may be nil.
func (f *foreignNodes) pingStranger(ctx context.Context, id, address string, i *invitation) error {
	a, err := f.messenger.call(ctx, id, address, message{Ping: true, ClusterName: f.cfg.Cluster, Invitation: i})
	if a.OtherName {
		return errOtherName
	}
	if errors.Is(err, ErrOtherCluster) {
		f.recordForeignNode(address)
	}
	return err
}

// anyForeignNode returns the address of a foreign node with which there was recent contact.
func (f *foreignNodes) anyForeignNode() (address string, found bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.contacts) == 0 {
		return "", false
	}
	return slices.Min(slices.Collect(maps.Keys(f.contacts))), true
}

// reportForeignNodes updates Snapshot.Foreign, and logs an error every warnEvery while it is not
// empty.
//
// A node is reported only after contacts in two rounds of dialing, because a single-node cluster
// that is about to join this one is foreign for a moment.
func (f *foreignNodes) reportForeignNodes() {
	s := f.view.Snapshot()
	var addresses []string
	f.mu.Lock()
	for address, contact := range f.contacts {
		hasJoined := slices.ContainsFunc(s.Members, func(member Member) bool {
			return member.ID != s.Self && member.Live && member.Address == address
		})
		switch {
		case hasJoined || time.Since(contact.last) >= f.cfg.contactTimeout():
			delete(f.contacts, address)
		case s.Joined() && contact.last.Sub(contact.first) >= f.cfg.RejoinEvery/2:
			addresses = append(addresses, address)
		}
	}
	f.mu.Unlock()
	slices.Sort(addresses)
	if !slices.Equal(addresses, s.Foreign) {
		f.reported.Store(addresses)
		f.view.refresh()
	}
	switch {
	case len(addresses) == 0 && len(s.Foreign) > 0:
		f.loggedAt = time.Time{}
		f.logger.Info("no more contact with another cluster of the same name")
	case len(addresses) > 0 && s.Suspension == nil && time.Since(f.loggedAt) >= warnEvery:
		f.loggedAt = time.Now()
		f.logger.Error("two clusters have the same name and do not share data; choose one to keep, stop the nodes of "+
			"the other, move their data directories aside, and start them with --join and --join-only",
			"cluster", f.cfg.Cluster, "cluster_id", s.ClusterID, "other_nodes", addresses)
	}
}

// explainForeignNode returns the error that JoinProblem reports on a single-node cluster that has had
// contact with the foreign node at address.
func explainForeignNode(address string) error {
	return fmt.Errorf("this node is a single-node cluster, but another cluster with the same name, at %s, "+
		"expects a member at this address; if this node is that member and lost its data, start it with --join; "+
		"otherwise forget the member in that cluster, or choose a different --cluster", address)
}
