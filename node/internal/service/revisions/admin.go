package revisions

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// maxRules keeps the check of each write short.
	maxRules = 100
	// announceTime is how long a change waits for the nodes that lack it. It exceeds confirmInterval.
	announceTime = 3 * time.Second
	// announcePause is the time between two checks of those nodes.
	announcePause = 50 * time.Millisecond
	// maxDisableTime limits how long one request deletes revisions, so that it responds before proxies time out.
	maxDisableTime = 5 * time.Second
)

// Prefixes returns the prefixes with history, as a majority has them.
func (s *Recorder) Prefixes(ctx context.Context) ([]client.HistoryPrefix, error) {
	all, err := s.readRules(ctx)
	return append([]client.HistoryPrefix{}, all...), err
}

// Enable turns history on for wanted.Prefix, or changes its limits. A zero limit selects the current one, or the
// default.
func (s *Recorder) Enable(ctx context.Context, wanted client.HistoryPrefix) (client.HistoryEnabled, error) {
	if err := checkPrefix(wanted.Prefix); err != nil {
		return client.HistoryEnabled{}, err
	}
	if err := s.cfg.CheckFeature(membership.History); err != nil {
		return client.HistoryEnabled{}, errkind.Errorf(errkind.ErrHistoryState, "%v", err)
	}
	if err := s.checkDatabase(ctx, wanted.Prefix); err != nil {
		return client.HistoryEnabled{}, err
	}
	var stored rule
	v, err := s.changeRules(ctx, func(all rules) (_ rules, err error) {
		all, stored, err = all.with(wanted, s.now())
		return all, err
	})
	if err != nil {
		return client.HistoryEnabled{}, err
	}
	// A creation checks the rules after it has written its head, so one of the two notices the other.
	if err := s.checkDatabase(ctx, wanted.Prefix); err != nil {
		if errors.Is(err, errkind.ErrHistoryState) {
			_, _ = s.Disable(ctx, wanted.Prefix) // a rule that remains has no effect in a database
		}
		return client.HistoryEnabled{}, err
	}
	s.requestTrim(allKeys)
	return client.HistoryEnabled{HistoryPrefix: stored, Unconfirmed: s.announce(ctx, v)}, nil
}

// with adds a rule or changes its limits, and returns the resulting rule too.
func (all rules) with(wanted rule, now time.Time) (rules, rule, error) {
	next := rule{Prefix: wanted.Prefix, Revisions: client.DefaultRevisions, Since: now.UTC()}
	next.MaxAgeSeconds = int64(client.DefaultRevisionAge / time.Second)
	switch others := all.overlapping(wanted.Prefix); {
	case len(others) == 1 && others[0].Prefix == wanted.Prefix:
		next = others[0]
	case len(others) > 0:
		return nil, next, errkind.Errorf(errkind.ErrHistoryState,
			"History is already on for %s, which overlaps with this prefix. "+
				"Choose another prefix, or first run: snakes history off %[1]s", others[0].Prefix)
	case len(all) >= maxRules:
		return nil, next, errkind.Errorf(errkind.ErrHistoryState,
			"History is already on for %d prefixes, which is the limit. Use fewer and shorter prefixes.", maxRules)
	}
	next.Revisions = cmp.Or(wanted.Revisions, next.Revisions)
	next.MaxAgeSeconds = cmp.Or(wanted.MaxAgeSeconds, next.MaxAgeSeconds)
	all = append(all.without(next.Prefix), next)
	slices.SortFunc(all, func(a, b rule) int { return strings.Compare(a.Prefix, b.Prefix) })
	return all, next, nil
}

func (all rules) without(prefix string) rules {
	return slices.DeleteFunc(slices.Clone(all), func(r rule) bool { return r.Prefix == prefix })
}

// checkPrefix rejects a prefix that could cover the keys of a database that clients create at its first use.
func checkPrefix(prefix string) error {
	switch number := dbnumber.Of(prefix); {
	case prefix == "":
		return errkind.Errorf(errkind.ErrBadParameter,
			"History needs a prefix, such as config/. It cannot be turned on for all keys.")
	case strings.Trim(prefix, "0123456789") == "":
		return errkind.Errorf(errkind.ErrBadParameter,
			"The prefix %s has only digits, so it can match the keys of Redis databases, which have no history. "+
				"Use a longer prefix.", prefix)
	case number != token.NoDatabase && number < token.StandardDatabases:
		return errInDatabase(number)
	}
	return nil
}

func errInDatabase(number int) error {
	return errkind.Errorf(errkind.ErrHistoryState,
		"The keys under %d/ belong to Redis database %[1]d, and only plain keys can have a history. "+
			"Use a prefix without a database number, such as config/.", number)
}

// checkDatabase returns an error if prefix lies in an existing database.
func (s *Recorder) checkDatabase(ctx context.Context, prefix string) error {
	number := dbnumber.Of(prefix)
	if number == token.NoDatabase {
		return nil
	}
	exists, err := s.cfg.HasDatabase(ctx, number)
	if exists {
		return errInDatabase(number)
	}
	return err
}

// PrefixWithin returns a prefix with history among the keys of a database, or "". It needs a majority.
func (s *Recorder) PrefixWithin(ctx context.Context, number int) (string, error) {
	if number < token.StandardDatabases {
		return "", nil
	}
	all, err := s.readRules(ctx)
	for _, r := range all {
		if dbnumber.Of(r.Prefix) == number {
			return r.Prefix, nil
		}
	}
	return "", err
}

// announce waits until every node has stored version v of the setting, and returns the names of those that have not.
func (s *Recorder) announce(ctx context.Context, v version.Version) (unconfirmed []string) {
	for end := time.Now().Add(announceTime); ; {
		found, err := s.cfg.Coordinator.Inspect(ctx, s.localSetting().key)
		if err != nil { // this node is stopping
			return []string{"all"}
		}
		unconfirmed = nil
		for _, c := range found.Copies {
			if c.Version.Compare(v) < 0 {
				unconfirmed = append(unconfirmed, c.Name)
			}
		}
		if unconfirmed == nil || time.Now().After(end) || sleep.For(ctx, announcePause) != nil {
			slices.Sort(unconfirmed)
			return unconfirmed
		}
	}
}

// Disable turns history off for prefix, and deletes its revisions for a limited time. The error wraps
// errkind.ErrNoResource if the prefix has neither a rule nor revisions that are left from one.
func (s *Recorder) Disable(ctx context.Context, prefix string) (done client.HistoryDisabled, _ error) {
	var wasOn bool
	v, err := s.changeRules(ctx, func(all rules) (rules, error) {
		kept := all.without(prefix)
		wasOn = len(kept) < len(all)
		return kept, nil
	})
	if err != nil {
		return done, err
	}
	if wasOn {
		done.Unconfirmed = s.announce(ctx, v)
	}
	// Full disks may keep this node from catching up. The other members then delete the revisions that it lacks.
	if err := s.cfg.Coordinator.CatchUp(ctx); err != nil && s.replica.Store.Writable() == nil {
		return done, err
	}
	limited, cancel := context.WithTimeout(ctx, maxDisableTime)
	defer cancel()
	done.Deleted, err = s.trim(ctx, s.groups(limited, prefix, ""), keepAll) // a batch is not interrupted
	done.More = errors.Is(err, context.DeadlineExceeded) && limited.Err() != nil
	switch {
	case err != nil && !done.More:
		return done, err
	case !wasOn && !done.More && done.Deleted == 0:
		return done, errkind.Errorf(errkind.ErrNoResource,
			"History is not on for exactly this prefix. To see the prefixes, run: snakes history list")
	}
	return done, nil
}

// Adopt turns history on for the prefixes in the setting of another cluster, so that its revisions are kept after a
// restore. It leaves out the prefixes that overlap with those of this cluster, or that Enable rejects.
func (s *Recorder) Adopt(ctx context.Context, setting []byte) error {
	saved, err := decodeRules(setting)
	if err != nil {
		return errkind.Errorf(errkind.ErrBadBackup, "%v.", err)
	}
	own, err := s.readRules(ctx)
	if err != nil {
		return err
	}
	for _, r := range saved {
		if own.covers(r.Prefix) {
			continue
		}
		_, err := s.Enable(ctx, r)
		if errors.Is(err, errkind.ErrHistoryState) {
			s.cfg.Logger.Warn("not restoring the history of a prefix", "error", errkind.Detail(err))
		} else if err != nil {
			return err
		}
	}
	return nil
}

// Erase removes the values from the revisions of key, except for the current one, and deletes its conflicting values.
// Times and authors remain. It is safe to repeat.
func (s *Recorder) Erase(ctx context.Context, key string) (done client.HistoryErased, _ error) {
	g, current, err := s.readKey(ctx, key)
	if err != nil {
		return done, err
	}
	for _, stored := range g.slots {
		if stored.version == current.Version && !current.Deleted {
			continue
		}
		hadValue, err := s.eraseSlot(ctx, stored)
		if err != nil {
			return done, err
		}
		if hadValue {
			done.Revisions++
		}
	}
	conflicting, _, err := s.cfg.Coordinator.ConflictVersions(ctx, key, replication.LevelQuorum)
	if err != nil {
		return done, err
	}
	done.Conflicts = len(conflicting)
	return done, s.cfg.Coordinator.ResolveConflict(context.Background(), key, conflicting)
}

// eraseSlot replaces the records of a revision by stubs, which also win against the copies on stale nodes.
func (s *Recorder) eraseSlot(ctx context.Context, stored slot) (hadValue bool, _ error) {
	for _, e := range stored.entries {
		r, err := s.readRevision(ctx, e.Key)
		if errors.Is(err, replication.ErrNotFound) || err == nil && r.Deleted {
			continue
		}
		if err != nil {
			return false, err
		}
		hadValue = hadValue || !r.Erased
		r.value = nil
		r.ContentType = ""
		r.Erased = true
		// A stub is written again, because an earlier attempt may have reached only this node. The write is
		// conditional, so that a trimmed revision does not return.
		stub := r.encode(replication.LevelDefault)
		stub.If = func(m replication.Meta) bool { return !m.Version.IsZero() && !m.Deleted }
		_, err = s.cfg.Coordinator.Write(context.Background(), stub)
		if isOutOfSpace(err) { // removing a secret matters more than keeping its author
			s.NoteUnrecordedDelete(r.Key)
			_, err = s.cfg.Coordinator.Write(context.Background(), replication.Write{Key: e.Key, Delete: true})
		}
		if _, isTrimmed := errors.AsType[*replication.ConditionError](err); err != nil && !isTrimmed {
			return false, err
		}
	}
	return hadValue, nil
}
