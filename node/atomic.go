package node

import (
	"slices"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/atomicdb"
	"github.com/protocol7/snakes/node/metrics"
	"github.com/protocol7/snakes/node/redis"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
)

// createDatabases creates the atomic databases, and the router through which clients reach all keys.
func (n *Node) createDatabases() error {
	listed, _ := atomicdb.ParseList(n.cfg.AtomicDatabases) // Validate has checked it
	n.databases = atomicdb.New(atomicdb.Config{
		Coordinator:      n.replication,
		Replica:          n.replication.Replica,
		State:            n.store,
		CacheBytes:       n.budget.AtomicDatabases / 2,
		WorkBytes:        n.budget.AtomicDatabases / 2,
		MaxValue:         n.cfg.MaxValue,
		AllowsLarge:      n.largestValue() > n.cfg.MaxValue,
		RemoveStopped:    n.membership.RemoveStoppedReplicas,
		CheckFeature:     n.checkFeature,
		MayOmit:          mayOmitValue,
		OnZeroSwitch:     func(isAtomic bool) { n.redis.SwitchZero(isAtomic) }, // n.redis does not exist yet
		Listed:           listed,
		HasSeeds:         len(n.cfg.Join) > 0,
		HasNotifications: n.keyEvents.IsEnabledWithin,
		Redeliver:        redis.Redeliver,
		Forward:          n.peers.Forward,
		Decode:           n.decodeForwarded,
		Distance:         n.replication.Monitor.Distance,
		Logger:           n.logger.Named("databases"),
	})
	n.router = atomicdb.Router{Backend: n.replication, Databases: n.databases}
	return n.databases.LoadPristine(n.store.Seen().Missing(new(seen.Set)) == 0)
}

// mayOmitValue implements atomicdb.Config.MayOmit. An atomic database 0 already prevents a downgrade, whereas the
// other databases may outlast it.
func mayOmitValue(number, size int) bool { return number == 0 && size >= replication.MinRenewalBytes }

// decodeForwarded implements atomicdb.Config.Decode. The Redis server is created after the databases.
func (n *Node) decodeForwarded(number int, request []byte) (atomicdb.Remote, error) {
	return n.redis.DecodeForwarded(number, request)
}

// noteJournalLoss makes the atomic databases suspect if a part of the journal is unreadable, and no other member
// can have its writes. A member of a larger cluster catches up, or waits until an operator accepts the loss.
func (n *Node) noteJournalLoss() {
	loss := n.store.Loss()
	if loss.ID != "" && !loss.Accepted && n.replication.Replica.Members.View().IsOnlyMember() {
		_ = n.databases.BeginRecovery() // a node with a full disk must start, and the next start finds the loss again
	}
}

// describeDatabases adds the atomic databases and their problems to this node's view of the cluster.
func (n *Node) describeDatabases(view *client.Members) {
	view.AtomicDatabases = n.atomicNumbers()
	view.SuspectDatabases = n.databases.RecentSuspects()
	for _, missing := range n.databases.Missing() {
		view.MissingDatabases = append(view.MissingDatabases, client.MissingDatabase(missing))
		view.AtomicDatabases = slices.DeleteFunc(view.AtomicDatabases, func(n int) bool { return n == missing.Number })
	}
	for _, number := range view.AtomicDatabases {
		if n.databases.IsRestoring(number) {
			view.RestoringDatabases = append(view.RestoringDatabases, number)
		}
		if n.databases.IsUnreadable(number) {
			view.UnreadableDatabases = append(view.UnreadableDatabases, number)
		}
		if n.databases.HasFailingWriteBacks(number) {
			view.StalledDatabases = append(view.StalledDatabases, number)
		}
	}
}

// atomicNumbers returns the atomic databases that this node stores, in ascending order.
func (n *Node) atomicNumbers() []int {
	if !n.store.HasAtomicDatabase() { // Local would wait until the keys are sorted
		return nil
	}
	return slices.Sorted(slices.Values(n.databases.Local()))
}

// readAtomicStats returns the current values for metrics.Metrics.AddAtomicDatabases.
func (n *Node) readAtomicStats() map[int]metrics.AtomicStats {
	used := n.databases.Stats()
	all := make(map[int]metrics.AtomicStats)
	for _, number := range n.atomicNumbers() {
		stats := used[number]
		reported := metrics.AtomicStats{
			Transactions: stats.Transactions,
			Commits:      stats.Commits,
			Forwarded:    stats.Forwarded,
			Redelivered:  stats.Redelivered,
			Waiters:      stats.Waiters,
		}
		if n.databases.IsRestoring(number) || n.databases.IsUnreadable(number) {
			reported.Unavailable = 1
		}
		if n.databases.HasFailingWriteBacks(number) {
			reported.Stalled = 1
		}
		all[number] = reported
	}
	for _, missing := range n.databases.Missing() {
		if missing.WaitsFor != "" {
			all[missing.Number] = metrics.AtomicStats{Unavailable: 1}
		}
	}
	for _, number := range n.databases.RecentSuspects() {
		stats := all[number]
		stats.Suspect = 1
		all[number] = stats
	}
	return all
}
