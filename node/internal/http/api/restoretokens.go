package api

import (
	"context"
	"errors"
	"io"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/service/tokenstore"
	"github.com/protocol7/snakes/replication"
)

// tokenRestorer handles the stored tokens during a restore.
type tokenRestorer struct {
	api *API
	// adds is set if the client has requested the tokens, and omitsKeys if it has requested nothing else.
	adds, omitsKeys bool
	// saved is the record of the backup's own cluster, or nil.
	saved []byte
	// areOmitted is set if saved has tokens of another cluster, which the client has not requested.
	areOmitted bool
}

// newTokenRestorer parses the parameter tokens.
func (a *API) newTokenRestorer(args arguments) (tokenRestorer, error) {
	mode, present := args.lookup("tokens")
	t := tokenRestorer{api: a, adds: present, omitsKeys: mode == "only"}
	switch {
	case !present:
		return t, nil
	case mode != "1" && mode != "only":
		return t, errkind.Errorf(errkind.ErrBadParameter, "tokens must be 1 or only, not %q.", web.Truncate(mode))
	case args.hasAny("into"):
		return t, errkind.Errorf(errkind.ErrBadParameter,
			"tokens cannot be combined with into, because a token keeps its database.")
	}
	return t, a.Tokens.CheckAvailable()
}

// skips receives every record of the backup, and reports whether it must not be restored. That is the record of this
// cluster's tokens, unless the current one is corrupt.
func (t *tokenRestorer) skips(from *backup.Reader, record replication.Record) bool {
	if !tokenstore.IsKey(record.Key) {
		return false
	}
	isOwn := record.Key == tokenstore.Key(t.api.Cluster.Snapshot().ClusterID)
	if record.Key == tokenstore.Key(from.Header().ClusterID) {
		t.saved = record.Value
		t.areOmitted = !t.adds && !isOwn && !tokenstore.IsEmpty(record.Value)
	}
	_, err := t.api.Config.Store.Lookup(record.Key)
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

// restoreTokens adds the tokens whose scopes lie within the restored keys, if the client has requested that.
func (a *API) restoreTokens(
	ctx context.Context, w *web.Response, r *restorer, isDryRun bool,
) ([]client.StoredToken, error) {
	if !r.tokens.adds {
		return nil, nil
	}
	ctx, err := replication.NextStep(ctx)
	if err != nil {
		return nil, err
	}
	selects := func(prefix string) bool { return r.scope.IsAll() || prefix != "" && r.scope.Contains(prefix) }
	tokens, err := a.Tokens.Restore(ctx, r.tokens.saved, selects, isDryRun)
	if err != nil {
		return nil, errkind.Errorf(err, "Only the last step of the restore failed, which adds the tokens. %s",
			errkind.DetailWithoutLevel(err))
	}
	if !isDryRun {
		for _, t := range tokens {
			a.logTokenChange(w, "token restored", t)
		}
	}
	return tokens, nil
}
