package membership

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// State is the state of a member, in the words that users see.
type State string

// The states of a member. Joining and Syncing nodes do not count for N; neither does a learner that
// is Failed or Stopped.
const (
	Joining State = "joining" // has no roster of this cluster yet
	Syncing State = "syncing" // catches up; does not count yet
	Alive   State = "alive"   // gossips and answers
	// Suspect members gossip but do not answer, or have just begun to count and do not gossip yet.
	Suspect State = "suspect"
	Failed  State = "failed"  // neither gossips nor answers; expected back
	Stopped State = "stopped" // stopped in good order; expected back
	// Draining members are alive, but drained, stopping or leaving; clients should use other nodes.
	Draining State = "draining"
)

// Protocol is the revision of the protocol between nodes that this release implements. A node uses
// the features of a revision only while all members report that revision or a later one.
const Protocol = 1

// Member is what this node knows about one node.
type Member struct {
	// ID is the node id, 32 lower-case hexadecimal digits. Name is for people and need not be
	// unique.
	ID, Name string
	// Address is the HOST:PORT for clients, joining nodes and other members.
	Address string
	// Version is the release it runs.
	Version string
	// Protocol is the revision of the protocol between nodes that the node implements, see [Protocol].
	// It is 0 for releases before 1.2.0, and while it is unknown.
	Protocol uint8
	State    State
	// Since is when the member entered State, as this node sees it.
	Since time.Time
	// Enrolled reports whether the node is known durably, as a member or learner. Other nodes must
	// not get records: if this node forgot that they exist, a key deleted meanwhile could come back
	// from them.
	Enrolled bool
	// Counted reports whether the node is in the roster in force and counts for N.
	Counted bool
	// Vacant reports whether ID belongs to no node, and only holds the seat of a member that has to
	// copy all data again. Name and Address are those of that member. See Membership.Vacate.
	Vacant bool
	// Live reports whether requests may be sent to the node. It is true for this node itself,
	// otherwise only for enrolled nodes.
	Live bool
	// Synced reports whether the node says that it has all data that it should have.
	Synced bool
	// Disk is why the disk of the node accepts no writes, in up to 8 lower-case letters, or "" if
	// it does; see Membership.SetDisk.
	Disk string
}

// Snapshot is the cluster as this node sees it at one moment. It is immutable and shared.
//
// A node of this cluster is in it from when it is enrolled until it is removed, whether it gossips
// or not. A node that has no cluster yet is in it only while it gossips, as Joining, and is neither
// Enrolled nor Live.
type Snapshot struct {
	// Cluster is the name of the cluster. ClusterID is its random id, or "" while this node is
	// joining.
	Cluster, ClusterID string
	// Self is this node's id.
	Self string
	// Members are all known nodes, including this one, in ascending order of their ids.
	Members []Member
	// Rosters are the roster in force and those proposed to follow it, each a list of node ids in
	// ascending order. It is empty while this node is joining.
	Rosters [][]string
	// Size is Config.ClusterSize.
	Size int
	// HasSeeds reports whether this node was configured to join other nodes.
	HasSeeds bool
	// Admitted is when this node became a member. It is zero unless that happened in this process.
	Admitted time.Time
	// Announcing reports that this node has just become synced and is still informing the other
	// members. It is set only with Config.ClusterSize.
	Announcing bool
	// Waiting is the reason why this node does not bootstrap a cluster although it has found none to
	// join. It is set only with Config.ClusterSize or Config.JoinOnly.
	Waiting string
	// Foreign lists the addresses of the nodes of another cluster with the same name with which this
	// node is in contact, in ascending order. It is normally empty.
	Foreign []string
	// View is what Config.View made of this Snapshot.
	View any
}

// Joined reports whether this node belongs to a cluster, even if it is the only member.
func (s *Snapshot) Joined() bool { return len(s.Rosters) > 0 }

// Known returns N, the number of members that should exist. It is 1 while joining.
func (s *Snapshot) Known() int {
	if !s.Joined() {
		return 1
	}
	return len(s.Rosters[0])
}

// Alive returns how many of the members that should exist are live. It is 1 while joining.
func (s *Snapshot) Alive() int {
	if !s.Joined() {
		return 1
	}
	return s.count(func(m *Member) bool { return m.Counted && m.Live })
}

// count returns how many members f returns true for.
func (s *Snapshot) count(f func(*Member) bool) (n int) {
	for i := range s.Members {
		if f(&s.Members[i]) {
			n++
		}
	}
	return n
}

// Member returns the member with the given id.
func (s *Snapshot) Member(id string) (Member, bool) {
	i, found := slices.BinarySearchFunc(s.Members, id, func(m Member, id string) int { return strings.Compare(m.ID, id) })
	if !found {
		return Member{}, false
	}
	return s.Members[i], true
}

var (
	// ErrUnknownMember is returned by Forget for an unknown name or id.
	ErrUnknownMember = errors.New("no such member")
	// ErrMemberAlive is returned by Forget for a member that is alive.
	ErrMemberAlive = errors.New("member is alive")
	// ErrNotSpared is returned by Forget while the remaining members lack too much of what was
	// written. Nothing was changed.
	ErrNotSpared = errors.New("the remaining members have not caught up")
	// ErrNoMajority is returned by changes of the roster that a majority did not accept in time.
	// The change may still take effect later.
	ErrNoMajority = errors.New("no majority of the members accepted the change")
	// ErrMinority comes with ErrNoMajority if too few members are live to try at all. Nothing was
	// changed.
	ErrMinority = errors.New("too few members are live")
	// ErrLastMember is returned by Leave on the only member, and by Forget of that member on a learner
	// that is not synced.
	ErrLastMember = errors.New("no member would remain")
	// ErrTooFewStay is returned by Leave and MayLeave if no majority of the remaining members would
	// be live.
	ErrTooFewStay = errors.New("too few of the remaining members are alive")
	// ErrNotMember is returned by Leave on a node that does not count.
	ErrNotMember = errors.New("node is not a member yet")
	// ErrOtherHistory is delivered by Fatal if the cluster that this node is to join has another
	// history than its data. If a node has seen a record and no longer has it, then the record was
	// deleted in its cluster. The other cluster may never have deleted it.
	ErrOtherHistory = errors.New("data belongs to a different cluster than the one to join")
	// ErrRemoved is returned to, and about, a node that has left or was forgotten.
	ErrRemoved = errors.New("node was removed from the cluster")
	// ErrOtherCluster is returned to, and about, a node of another cluster.
	ErrOtherCluster = errors.New("node belongs to another cluster")
	// ErrOtherName is returned by New for data of a cluster with another name.
	ErrOtherName = errors.New("data belongs to a cluster with a different name")
	// ErrNotEnrolled is returned by Merge if new learners could not be saved. Everything else was
	// merged.
	ErrNotEnrolled = roster.ErrNotEnrolled
	// ErrNotSynced is returned by changes of the roster on, and by, a member that is not synced,
	// because it may have forgotten what it agreed to before.
	ErrNotSynced = errors.New("member is not synced")
	// ErrBadMessage is wrapped by errors about an invalid message between members.
	ErrBadMessage = errors.New("invalid message between members")
	// ErrDuplicateID is returned to a process if a live process at another address has its node id.
	ErrDuplicateID = errors.New("another live process has the same node id")
	// ErrCopy is delivered by Fatal, instead of ErrDuplicateID, if this machine can join the cluster
	// as a new node: its data counted no other member when the process began, and no other node has
	// joined it since, or only in its first minute.
	ErrCopy = errors.New("another live process is running on a copy of this data and keeps its node id")
)

// AmbiguousError is returned by Forget for a name that several members have.
type AmbiguousError struct {
	Name string
	IDs  []string
}

// Error implements error.
func (e *AmbiguousError) Error() string {
	return fmt.Sprintf("%d members are named %s: %s", len(e.IDs), e.Name, strings.Join(e.IDs, ", "))
}
