package quorum

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
)

// Members has the nodes that are replicas at this moment. Safe for concurrent use.
type Members interface {
	// View returns what NewView has made, the same as before if nothing has changed: it is called
	// several times for every request.
	View() *View

	// Failed reports that a request which was sent to a node at the given time got no answer, and
	// err is the reason. Answered reports that a request got one. By these reports members change
	// between live and not live in View. A failure of a request that was sent before the node
	// returned does not count.
	Failed(id string, sent time.Time, err error)
	Answered(id string)

	// SetSynced reports whether this node has all the data that it should have: once when Node.Run
	// begins, and whenever that changes. From then on View says the same, which is where this
	// package reads it. SetSynced has to be called again when the node becomes a member, or a
	// learner in another cluster. It returns within seconds: members that wait for this node are
	// informed first.
	SetSynced(synced bool)

	// Enroll makes node id durably known, as a learner unless it is known already. From then on the
	// node is in View().Members, here and on every node that gets the roster from this one. The
	// error says that the node was removed from the cluster, or is the disk's. It may wait for the
	// disk.
	Enroll(id string) error
}

// View is the members of the cluster at one moment. NewView makes it. It is immutable and shared.
type View struct {
	// Self is the id of this node.
	Self string
	// Cluster is the id of the cluster, empty while this node is joining one.
	Cluster string
	// Members are the nodes that are durably known here, live or not, self included, ascending by
	// id: those of the rosters, and learners. No other node is sent records: once it was forgotten,
	// it could bring back a value after the members have dropped its tombstone.
	Members []Member
	// Rosters are the sets of node ids that must each have a quorum, the ids ascending: first the
	// roster in force, then those that were proposed as its successor and may have been accepted.
	// So while the roster changes, a level is met only in the old and the new one together, and two
	// sides of a split cannot both pass. Empty: this node has not joined a cluster yet and serves
	// level one alone, from itself.
	Rosters [][]string
	// DefaultLevel is the level of requests at LevelDefault: LevelDefault itself or LevelQuorum.
	DefaultLevel Level

	// NewView sets the fields below. Requests use indexes of Members in place of ids, because they
	// need them several times per answer.

	// SelfIndex is the index of this node, or NotFound.
	SelfIndex int
	// Indexes are LevelRosters. An index is NotFound if Members lacks that node, which then counts as
	// absent.
	Indexes [][]int
	counts  []bool // Counts of each member
	// Others are the other members that count.
	Others []Member
	// Alone: this node counts, and none of the Others is live.
	Alone bool
	// Synced: this node has all the data that it should have.
	Synced bool
	// ServesOne: a read at LevelOne needs no other node than this one.
	ServesOne bool
	// Upgraded: none of the Members is Legacy.
	Upgraded bool
	// Since is when these rosters replaced others; zero if there were none before.
	Since time.Time
}

// NewView returns v with all fields set. before is the View that it replaces, nil if there is none.
func NewView(v View, before *View) *View {
	if before != nil {
		v.Since = before.Since
		if !slices.EqualFunc(before.Rosters, v.Rosters, slices.Equal) {
			v.Since = time.Now()
		}
	}
	v.SelfIndex = v.IndexOf(v.Self)
	v.Indexes = nil
	v.Others = nil
	v.counts = make([]bool, len(v.Members))
	for _, ids := range v.LevelRosters() {
		roster := make([]int, len(ids))
		for i, id := range ids {
			if roster[i] = v.IndexOf(id); roster[i] != NotFound {
				v.counts[roster[i]] = true
			}
		}
		v.Indexes = append(v.Indexes, roster)
	}
	for i, m := range v.Members {
		if i != v.SelfIndex && v.counts[i] {
			v.Others = append(v.Others, m)
		}
	}
	v.Synced = v.SelfIndex != NotFound && v.Members[v.SelfIndex].Synced
	v.Alone = v.SelfIndex != NotFound && v.counts[v.SelfIndex] && !slices.ContainsFunc(v.Others, func(m Member) bool { return m.Live })
	v.Upgraded = !slices.ContainsFunc(v.Members, func(m Member) bool { return m.Legacy })
	read := Rule{View: &v, Level: LevelOne, Read: true}
	v.ServesOne = read.CanAsk(v.SelfIndex) && read.Evaluate(func(i int) VoteState {
		if i == v.SelfIndex {
			return Acked
		}
		return NotAsked
	}) == VoteWon
	return &v
}

// Member returns the member with the given id and whether it is known.
func (v *View) Member(id string) (Member, bool) {
	if i := v.IndexOf(id); i != NotFound {
		return v.Members[i], true
	}
	return Member{}, false
}

// Joining reports whether this node has not joined a cluster yet.
func (v *View) Joining() bool { return len(v.Rosters) == 0 }

// LevelRosters returns the rosters in each of which a level must be met, the one in force first.
func (v *View) LevelRosters() [][]string {
	if v.Joining() {
		return [][]string{{v.Self}}
	}
	return v.Rosters
}

// Counts reports whether answers of the node with this id count: it is in a roster, and no learner.
func (v *View) Counts(id string) bool {
	return slices.ContainsFunc(v.LevelRosters(), func(roster []string) bool {
		_, in := slices.BinarySearch(roster, id)
		return in
	})
}

// InForce reports whether a node is in the roster in force.
func (v *View) InForce(id string) bool {
	return len(v.Rosters) > 0 && slices.Contains(v.Rosters[0], id)
}

// HasMajority reports whether has is true of a majority of each roster.
func (v *View) HasMajority(has func(i int) bool) bool {
	for _, roster := range v.Indexes {
		count := 0
		for _, i := range roster {
			if i != NotFound && has(i) {
				count++
			}
		}
		if count < Majority(len(roster)) {
			return false
		}
	}
	return true
}

// OrderFor yields the indexes of the live members in an order that depends on the key. Nodes that
// see the same members live get the same order.
func (v *View) OrderFor(key string) iter.Seq[int] {
	return func(yield func(i int) bool) {
		roster := v.Indexes[0]
		for n := range roster {
			i := roster[(kv.BucketOf(key)+n)%len(roster)]
			if i != NotFound && v.Members[i].Live && !yield(i) {
				return
			}
		}
	}
}

// IsOnlyMember reports whether the roster in force has this node alone.
func (v *View) IsOnlyMember() bool { return v.InForce(v.Self) && len(v.Rosters[0]) == 1 }

// Member is one node of a View.
type Member struct {
	// ID is the node id, 32 lower-case hexadecimal digits.
	ID string
	// Name is the name that users see.
	Name string
	// Live: gossip says that the node is alive or suspect, and the node answers requests. Self is
	// always live.
	Live bool
	// Synced: the node has all the data that it should have, so that it counts for reads.
	Synced bool
	// Draining: the node is drained, stops or leaves. It takes part where it is needed, and reads
	// ask other nodes first.
	Draining bool
	// Disk is what the node reports of its disk. Nodes of the first release report nothing.
	Disk Disk
	// Legacy: the node runs a release before 1.2.0, or is a member whose release is not known yet.
	Legacy bool
	// Vacant: the id belongs to no node. It counts for N, but is never live and has no records, so
	// no tombstone waits for it. See Config.Vacate.
	Vacant bool
}

// Disk is the state of a node's disk that keeps it from taking writes; empty if there is none. A
// state that this release does not know, from a later one, keeps a disk from nothing.
type Disk string

const (
	// DiskFull has no room for values. Deletes pass.
	DiskFull Disk = "full"
	// DiskFailed takes no writes until the node is restarted.
	DiskFailed Disk = "failed"
	// DiskHangs has not answered for some seconds: a write to it may take for ever.
	DiskHangs Disk = "hangs"
	// MemoryFull means that the disk works, but the node has no memory for new keys. It still stores
	// all records, and coordinators reject new keys instead; see Config.Admit.
	MemoryFull Disk = "memory"
)

// diskErrors are the errors of stores with such disks.
var diskErrors = map[Disk]error{DiskFailed: kv.ErrReadOnly, DiskHangs: kv.ErrDiskHangs, DiskFull: kv.ErrDiskFull}

// DiskOf returns the state for an error of Store.Writable.
func DiskOf(err error) Disk {
	for _, disk := range []Disk{DiskFailed, DiskHangs, DiskFull} {
		if errors.Is(err, diskErrors[disk]) {
			return disk
		}
	}
	return ""
}

// Refusal returns why a node with this disk is not even sent a tombstone, or a value; nil if the disk
// may take it.
func (d Disk) Refusal(tombstone bool) error {
	err := diskErrors[d]
	if err == nil || d == DiskFull && tombstone {
		return nil
	}
	return fmt.Errorf("%w: %w", kv.ErrNotSent, err)
}

// NotFound is the index of a node that is no member.
const NotFound = -1

// IndexOf returns the index in Members of the node with the given id, or NotFound.
func (v *View) IndexOf(id string) int {
	i, known := slices.BinarySearchFunc(v.Members, id, func(m Member, id string) int {
		return strings.Compare(m.ID, id)
	})
	if !known {
		return NotFound
	}
	return i
}

// NameOf returns the name of a node, or its id if it has reported none yet.
func NameOf(view *View, id string) string {
	m, _ := view.Member(id)
	return cmp.Or(m.Name, id)
}
