package node

import (
	"strings"
	"sync/atomic"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/atomicdb"
	"github.com/protocol7/snakes/node/internal/errkind"
)

// Every node stores what any other has written, so the higher limits of atomic databases depend on the smallest one.
// These amounts are what a node finds on machines of 1 GB and 2 GB, of which the kernel keeps a part.
const (
	largeValueMemory = 800_000_000
	exclusiveMemory  = 1_600_000_000
)

// largeLimits decides whether the higher limits apply. It is safe for concurrent use.
type largeLimits struct {
	snapshot func() *membership.Snapshot
	// allowsValues is false if --max-value is set, or if this node is too small.
	allowsValues bool
	latest       atomic.Pointer[limitDecision]
}

// limitDecision holds the result for one snapshot.
type limitDecision struct {
	source         *membership.Snapshot
	hasLargeValues bool
	exclusiveErr   error
}

func (l *largeLimits) decide() *limitDecision {
	s := l.snapshot()
	d := l.latest.Load()
	if d != nil && d.source == s {
		return d
	}
	d = &limitDecision{source: s}
	outdated := s.NotUpgraded(membership.ReplicaProtocol)
	d.hasLargeValues = l.allowsValues && outdated == nil && s.WithLessMemory(largeValueMemory) == nil
	if outdated != nil {
		d.exclusiveErr = errkind.Errorf(errkind.ErrDatabaseState,
			"Higher limits need release 1.5.0 or later on all members. Upgrade %s.", strings.Join(outdated, ", "))
	} else if small := s.WithLessMemory(exclusiveMemory); small != nil {
		d.exclusiveErr = errkind.Errorf(errkind.ErrDatabaseState,
			"Higher limits need 2 GB of memory on all nodes. Give more to %s.", strings.Join(small, ", "))
	}
	l.latest.Store(d)
	return d
}

func (l *largeLimits) hasLargeValues() bool { return l.decide().hasLargeValues }

func (l *largeLimits) checkExclusive() error { return l.decide().exclusiveErr }

// largestValue returns the highest limit on the size of a value that can apply in any database.
func (n *Node) largestValue() int64 {
	if n.largeLimits.allowsValues {
		return atomicdb.LargeValue
	}
	return n.cfg.MaxValue
}

// maxValueOf returns the current limit on the size of the value of a key.
func (n *Node) maxValueOf(key string) int64 {
	if number := atomicdb.NumberOf(key); number != atomicdb.None && n.databases.HasHead(number) {
		return n.databases.MaxValue()
	}
	return n.cfg.MaxValue
}
