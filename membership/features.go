package membership

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Protocol is the revision of the protocol between nodes that this release implements. All features of a
// release share one revision.
const Protocol = revision190

// The protocol revisions, named after the releases that introduced them.
const (
	revision130 = 2
	revision140 = 3
	revision150 = 4
	revision160 = 5
	revision170 = 6
	revision190 = 7
)

var releases = map[uint8]string{
	revision130: "1.3.0", revision140: "1.4.0", revision150: "1.5.0", revision160: "1.6.0", revision170: "1.7.0",
	revision190: "1.9.0",
}

// Feature is a capability that the cluster may use only while its nodes support it; see [Snapshot.Check]. The
// value is its name in the HTTP API.
type Feature string

// The features. Each has a row in the table below.
const (
	AtomicDatabases  Feature = "atomic-databases"
	AtomicZero       Feature = "atomic-database-0"
	ConsumerGroups   Feature = "consumer-groups"
	Eviction         Feature = "eviction"
	ExclusiveRuns    Feature = "exclusive-runs"
	ExpiryTimes      Feature = "expiry-times"
	Forwarding       Feature = "forwarding"
	FullForwarding   Feature = "full-forwarding"
	LargeValues      Feature = "large-values"
	References       Feature = "references"
	Renewals         Feature = "renewals"
	RepairPromises   Feature = "repair-promises"
	Replicas         Feature = "replicas"
	VolatileEviction Feature = "volatile-eviction"
	SharedScripts    Feature = "shared-scripts"
	SharedPurging    Feature = "shared-purging"
	StoredTokens     Feature = "stored-tokens"
)

// requirement is what a feature needs of each node.
type requirement struct {
	subject  string // starts the error message
	revision uint8
	// gigabytes is the nominal memory of the machine, or 0 for any.
	gigabytes int64
	// isMembersOnly exempts learners, replicas and the members whose info has not arrived yet.
	isMembersOnly bool
}

var features = map[Feature]requirement{
	AtomicDatabases: {subject: "Atomic databases need", revision: revision140},
	AtomicZero:      {subject: "An atomic database 0 needs", revision: revision150},
	ConsumerGroups:  {subject: "Consumer groups need", revision: revision150},
	Eviction:        {subject: "Eviction needs", revision: revision150},
	ExclusiveRuns:   {subject: "Higher limits for transactions need", revision: revision150, gigabytes: 2},
	ExpiryTimes:     {subject: "Absolute expiry times in batches need", revision: revision150},
	Forwarding:      {subject: "Forwarding transactions to one node needs", revision: revision150},
	FullForwarding:  {subject: "Forwarding blocking commands and HTTP requests needs", revision: revision160},
	LargeValues:     {subject: "Values above 1 MiB in atomic databases need", revision: revision150, gigabytes: 1},
	References:      {subject: "Sending each value of an atomic database only once needs", revision: revision170},
	Renewals:        {subject: "Renewing a TTL without copying the value needs", revision: revision170},
	RepairPromises:  {subject: "Repairing an atomic database on full disks needs", revision: revision170},
	Replicas:        {subject: "Replicas need", revision: revision150, isMembersOnly: true},
	SharedScripts:   {subject: "Sharing scripts among all nodes needs", revision: revision160},
	SharedPurging:   {subject: "Purging tombstones across restarts needs", revision: revision160},
	StoredTokens:    {subject: "Stored tokens need", revision: revision190},

	VolatileEviction: {subject: "Eviction with evict=volatile needs", revision: revision160},
}

// Features returns all features in alphabetical order.
func Features() []Feature { return slices.Sorted(maps.Keys(features)) }

// Fits reports whether a Config.Memory of the given size is enough for f. The kernel keeps a part of a machine's
// memory, and a node uses nine tenths of the rest, so 700 MB count as 1 GB and 1,500 MB as 2 GB.
func (f Feature) Fits(memory int64) bool { return memory >= (8*features[f].gigabytes-1)*memoryUnit }

// isIn reports whether a protocol revision has f.
func (f Feature) isIn(revision uint8) bool { return revision >= features[f].revision }

// Supports reports whether the release of m has f. It is for features that work between any two nodes.
func (m Member) Supports(f Feature) bool { return f.isIn(m.Protocol) }

// release returns the first release that has f.
func (f Feature) release() string { return releases[features[f].revision] }

// FeatureError is returned by [Snapshot.Check].
type FeatureError struct {
	Feature Feature
	// Nodes has the names of the nodes that run too old a release, or that are too small if LacksMemory is set.
	Nodes       []string
	LacksMemory bool
}

// Error returns the reason and the remedy as complete sentences for clients and operators.
func (e *FeatureError) Error() string {
	need := features[e.Feature]
	names := strings.Join(e.Nodes, ", ")
	if e.LacksMemory {
		return fmt.Sprintf("%s %d GB of memory. Give more to %s.", need.subject, need.gigabytes, names)
	}
	return fmt.Sprintf("%s release %s or later on all members. Upgrade %s first.",
		need.subject, e.Feature.release(), names)
}

// Check returns nil if this node may use a feature, and otherwise a [*FeatureError]. It is cheap enough to call
// for every request.
//
// Every node that stores data must have the feature's revision. A node that is down counts with what it last
// reported, because it may return, and a member whose info has not arrived yet supports nothing. The memory of a
// replica limits only that replica, unless it runs release 1.5.0, which cannot report that it is too small.
func (s *Snapshot) Check(f Feature) error {
	s.checkOnce.Do(func() {
		s.checked = make(map[Feature]error, len(features))
		for feature := range features {
			s.checked[feature] = s.evaluate(feature)
		}
	})
	return s.checked[f]
}

func (s *Snapshot) evaluate(f Feature) error {
	var outdated, small []string
	isMembersOnly := features[f].isMembersOnly
	for i := range s.Members {
		m := &s.Members[i]
		isKnown := m.Address != ""
		memory := m.Memory
		if m.Protocol < revision160 {
			memory -= memoryUnit // release 1.5.0 prepares for the higher limits only from 800 and 1,600 MB
		}
		switch {
		case !m.Enrolled || m.Vacant || !m.Counted && !isKnown:
		case isMembersOnly && (!m.Counted || !isKnown):
		case !f.isIn(m.Protocol):
			outdated = append(outdated, m.Name)
		case m.Replica && m.ID != s.Self && m.Protocol >= revision160:
		case !f.Fits(memory):
			small = append(small, m.Name)
		}
	}
	switch {
	case outdated != nil:
		return &FeatureError{Feature: f, Nodes: outdated}
	case small != nil:
		return &FeatureError{Feature: f, Nodes: small, LacksMemory: true}
	}
	return nil
}
