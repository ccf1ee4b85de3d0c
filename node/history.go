package node

import (
	"context"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/service/revisions"
	"github.com/protocol7/snakes/replication"
)

// newRecorder returns the component that keeps the history of keys. It may be called before the databases exist.
func (n *Node) newRecorder() *revisions.Recorder {
	return revisions.New(revisions.Config{
		Coordinator:  n.replication,
		Replica:      n.replication.Replica,
		CheckFeature: n.checkFeature,
		Logger:       n.logger.Named("history"),
		MayBeBehind: func() bool {
			return !n.members.View().Synced || n.replication.Replica.SyncState.IsBehind()
		},
		HasDatabase: func(ctx context.Context, number int) (bool, error) {
			info, err := n.databases.Catalogue.Info(ctx, number)
			return err == nil && info.State != head.Absent, err
		},
	})
}

// trimHistory implements eviction.Config.TrimHistory.
func (n *Node) trimHistory(ctx context.Context, prefix string, bytes int64) bool {
	return n.history.Shrink(ctx, prefix, func() int64 { return bytes })
}

// evict implements eviction.Config.Delete. Evictions are not recorded, because they must free space.
func (n *Node) evict(ctx context.Context, entries []replication.Entry) (deleted int, err error) {
	deleted, err = n.databases.Engine.DeleteVersions(ctx, entries)
	for _, e := range entries {
		if e.Ends == 0 {
			n.history.NoteUnrecordedDelete(e.Key)
		}
	}
	return deleted, err
}
