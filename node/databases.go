package node

import (
	"context"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/dbhealth"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/router"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/redis"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
)

// createDatabases creates the databases.
func (n *Node) createDatabases() error {
	listed, _ := admin.ParseList(n.cfg.AtomicDatabases) // Validate has checked it
	n.hasSlowSyncs = n.store.HasSlowSyncs
	n.databases = router.New(router.Config{
		Store: store.Config{
			Coordinator:  n.replication,
			Replica:      n.replication.Replica,
			Preload:      n.store.Preload,
			CheckFeature: n.checkFeature,
			Logger:       n.logger.Named("databases"),
		},
		Engine: engine.Config{
			RangeValues:      n.store.RangeValues,
			HasSlowSyncs:     func() bool { return n.hasSlowSyncs() },
			CacheBytes:       n.budget.Databases / 2,
			WorkBytes:        n.budget.Databases / 2,
			BatchBytes:       n.budget.Bodies / 4,
			MaxValue:         n.cfg.MaxValue,
			AllowsLarge:      n.largestValue() > n.cfg.MaxValue,
			MinOmitted:       replication.MinRenewalBytes,
			HasNotifications: n.keyEvents.IsEnabledWithin,
			Redeliver:        redis.Redeliver,
			Forward:          n.peers.Forward,
			Decode:           n.decodeForwarded,
			Distance:         n.replication.Monitor.Distance,
			OnPanic:          n.crashes.RecordPanic,
		},
		Admin: admin.Config{
			State:         n.store,
			RemoveStopped: n.membership.RemoveStoppedReplicas,
			Listed:        listed,
			HasOtherSeeds: n.membership.HasOtherSeeds,
			MayMiss:       n.mayMissCreation,
			MayBeAbsent:   !n.cfg.AnyKeys,
			HistoryWithin: n.history.PrefixWithin,
			ViewOf:        n.viewOf,
		},
	})
	return n.databases.Catalogue.LoadPristine(n.store.Seen().Missing(new(seen.Set)) == 0)
}

// router returns the coordinator through which clients reach all keys.
func (n *Node) router() router.Router {
	return router.Router{Backend: n.history, Databases: n.databases}
}

// mayMissCreation implements admin.Config.MayMiss.
func (n *Node) mayMissCreation(id string) bool {
	m, _ := n.membership.Snapshot().Member(id)
	return m.MayMissCreations || m.Vacant
}

// viewOf implements admin.Config.ViewOf.
func (n *Node) viewOf(ctx context.Context, id string) (client.Members, error) {
	if id == n.id {
		return n.status.View(), nil
	}
	return n.peers.Members(ctx, id)
}

// decodeForwarded implements engine.Config.Decode. The Redis server is created after the databases.
func (n *Node) decodeForwarded(number int, request []byte) (engine.Remote, error) {
	return n.redis.DecodeForwarded(number, request)
}

// noteJournalLoss makes the databases suspect if a part of the journal is unreadable, and no other member
// can have its writes. A member of a larger cluster catches up, or waits until an operator accepts the loss.
func (n *Node) noteJournalLoss() {
	loss := n.store.Loss()
	if loss.ID != "" && !loss.Accepted && n.replication.Replica.Members.View().IsOnlyMember() {
		// A node with a full disk must start, and the next start finds the loss again.
		_ = n.databases.Recovery.BeginRecovery()
	}
}

// describeDatabases adds the health of the databases to this node's view of the cluster.
func (n *Node) describeDatabases(view *client.Members) {
	dbhealth.Set(view, n.databaseHealth())
	view.SeparateZero = !n.databases.Catalogue.MayBeShared()
}

func (n *Node) databaseHealth() []dbhealth.Record {
	if !n.store.HasAtomicDatabase() { // Local would wait until the keys are sorted
		return n.databases.Catalogue.Health(nil)
	}
	return n.databases.Catalogue.Health(n.databases.Store.Local())
}

// readDatabaseStats returns the current values for metrics.Metrics.AddDatabases.
func (n *Node) readDatabaseStats(viewer token.Grant) (all []metrics.DatabaseStats) {
	used := n.databases.Engine.Stats()
	for _, health := range dbhealth.Visible(viewer, n.databaseHealth()) {
		all = append(all, metrics.DatabaseStats{Stats: used[health.Number], Health: health})
	}
	return all
}

// checkFeature returns why the cluster cannot use a feature, or nil.
func (n *Node) checkFeature(f membership.Feature) error { return n.membership.Snapshot().Check(f) }

// largestValue returns the highest limit on the size of a value that can apply in any database.
func (n *Node) largestValue() int64 {
	if n.hasDefaultLimit && membership.LargeValues.Fits(n.budget.Memory) {
		return engine.LargeValue
	}
	return n.cfg.MaxValue
}

// largestArgument is largestValue for Redis commands, which may name a member that larger nodes have accepted.
func (n *Node) largestArgument() int64 {
	if n.hasDefaultLimit {
		return engine.LargeValue
	}
	return n.cfg.MaxValue
}

// maxValueOf returns the current limit on the size of the value of a key.
func (n *Node) maxValueOf(key string) int64 {
	if n.databases.Store.DatabaseOf(key) != head.None {
		return n.databases.Engine.MaxValue()
	}
	return n.cfg.MaxValue
}
