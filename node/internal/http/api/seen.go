package api

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// parseSeen parses the seen parameter, which lists the ETags of writes that a read must reflect.
func parseSeen(_, text string, into *arguments) error {
	for rest := skipCommas(text); rest != ""; rest = skipCommas(rest) {
		var tag string
		tag, _, rest = cutTag(rest)
		v, err := version.Parse(strings.Trim(tag, `"`))
		if err != nil {
			return errkind.Errorf(errkind.ErrBadParameter,
				"seen contains %s, which is not a snakes ETag. Send the ETag exactly as the node returned it; "+
					"a proxy or client library may have changed it.", errkind.Truncate(tag))
		}
		into.seen = append(into.seen, v)
	}
	if len(into.seen) == 0 || len(into.seen) > client.MaxSeen {
		return errkind.Errorf(errkind.ErrBadParameter,
			"seen must be a comma-separated list of at most %d ETags, but it has %d.", client.MaxSeen, len(into.seen))
	}
	return nil
}

// awaitWrites waits until this node has seen the writes, and returns the level at which a read reflects them. The error
// is meant for the client.
//
// A write in a database belongs to a commit, which every read at a majority reflects. That read replaces the wait for a
// placeholder version, which no node ever sees, and for write-backs that do not reach this node.
func (a *API) awaitWrites(
	ctx context.Context, key string, level replication.Level, writes []version.Version,
) (replication.Level, error) {
	leaveToMajority := func(isCommitted func(version.Version) bool) {
		if !slices.ContainsFunc(writes, isCommitted) {
			return
		}
		if level == replication.LevelOne {
			level = replication.LevelQuorum
		}
		writes = slices.DeleteFunc(slices.Clone(writes), isCommitted)
	}
	leaveToMajority(engine.IsPlaceholder)
	err := a.Coordinator.Await(ctx, key, level, writes)
	if unseen, ok := errors.AsType[*replication.UnseenError](err); ok && unseen.AskMajority {
		leaveToMajority(version.Version.IsWriteBack)
		err = a.Coordinator.Await(ctx, key, level, writes)
	}
	return level, explainUnseen(err)
}

// explainUnseen rewords a *replication.UnseenError for the client, and returns other errors unchanged.
func explainUnseen(err error) error {
	unseen, ok := errors.AsType[*replication.UnseenError](err)
	if !ok {
		return err
	}
	tag := formatETag(unseen.Version)
	switch {
	case unseen.Lost:
		return errkind.Errorf(errkind.ErrPrecondition,
			"No member has the write with ETag %s: either the only node that had it lost it, "+
				"or it was made in another cluster. Remove it from seen to read the current value.", tag)
	case len(unseen.Missing) > 0:
		return errkind.Errorf(replication.ErrBehind,
			"This node has not seen the write with ETag %s and cannot reach %s. "+
				"Retry on another member, or remove the ETag from seen to read this node's value.",
			tag, strings.Join(unseen.Missing, " and "))
	}
	return errkind.Errorf(replication.ErrBehind,
		"This node has not seen the write with ETag %s yet. Retry, or use another member.", tag)
}
