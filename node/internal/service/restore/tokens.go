package restore

import (
	"context"
	"errors"
	"io"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/service/tokenstore"
	"github.com/protocol7/snakes/replication"
)

// tokenRestorer handles the stored tokens during a restore.
type tokenRestorer struct {
	target Target
	// adds is set if the client has requested the tokens, and omitsKeys if it has requested nothing else.
	adds, omitsKeys bool
	// saved is the record of the backup's own cluster, or nil.
	saved []byte
	// areOmitted is set if saved has tokens of another cluster, which the client has not requested.
	areOmitted bool
}

// skips receives every record of the backup, and reports whether it must not be restored. That is the record of this
// cluster's tokens, unless the current one is corrupt.
func (t *tokenRestorer) skips(from *backup.Reader, record replication.Record) bool {
	if !tokenstore.IsKey(record.Key) {
		return false
	}
	isOwn := record.Key == tokenstore.Key(t.target.Cluster.Snapshot().ClusterID)
	if record.Key == tokenstore.Key(from.Header().ClusterID) {
		t.saved = record.Value
		t.areOmitted = !t.adds && !isOwn && !tokenstore.IsEmpty(record.Value)
	}
	_, err := t.target.Store.Lookup(record.Key)
	return isOwn && !errors.Is(err, replication.ErrDamaged)
}

// find reads and verifies the whole backup without restoring a record.
func (t *tokenRestorer) find(from *backup.Reader) error {
	for {
		record, err := from.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		t.skips(from, record)
	}
}

// add adds the tokens whose scopes lie within the restored keys, if the client has requested that.
func (t *tokenRestorer) add(ctx context.Context, scope backup.Scope, isDryRun bool) ([]client.StoredToken, error) {
	if !t.adds {
		return nil, nil
	}
	ctx, err := replication.NextStep(ctx)
	if err != nil {
		return nil, err
	}
	selects := func(prefix string) bool { return scope.IsAll() || prefix != "" && scope.Contains(prefix) }
	tokens, err := t.target.Tokens.Restore(ctx, t.saved, selects, isDryRun)
	if err != nil {
		return nil, errkind.Errorf(err, "Only the last step of the restore failed, which adds the tokens. %s",
			errkind.DetailWithoutLevel(err))
	}
	return tokens, nil
}
