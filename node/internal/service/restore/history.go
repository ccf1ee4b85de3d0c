package restore

import (
	"context"

	"github.com/protocol7/snakes/node/internal/service/revisions"
	"github.com/protocol7/snakes/replication"
)

// adoptHistory receives every selected record. If a backup of another cluster is merged, it turns history on for the
// prefixes that had it there. Their revisions follow in the backup, and would otherwise be deleted again.
func (r *Restorer) adoptHistory(ctx context.Context, record replication.Record) error {
	source := r.from.Header().ClusterID
	if !replication.IsInternalKey(record.Key) || record.Key != revisions.SettingKey(source) ||
		r.options.AsNew || r.options.DryRun || source == r.target.Cluster.Snapshot().ClusterID {
		return nil
	}
	defer r.onProgress()
	return r.target.History.Adopt(ctx, record.Value)
}
