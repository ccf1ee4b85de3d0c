package revisions

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// confirmInterval is how often a node that catches up asks a majority for the setting, and how long it waits for it.
const confirmInterval = time.Second

// SettingKey returns the key of a cluster's setting. The data of another cluster therefore cannot replace it.
func SettingKey(clusterID string) string { return replication.SettingPrefix + "history." + clusterID }

// rule is a prefix with history. Its field Since is the horizon.
type rule = client.HistoryPrefix

// rules is the content of the setting, sorted by prefix.
type rules []rule

// index returns the position of the rule that covers key, or -1.
func (all rules) index(key string) int {
	return slices.IndexFunc(all, func(r rule) bool { return strings.HasPrefix(key, r.Prefix) })
}

func (all rules) covers(key string) bool { return all.index(key) >= 0 }

// overlapping returns the rules that cover any key with prefix.
func (all rules) overlapping(prefix string) (found rules) {
	for _, r := range all {
		if strings.HasPrefix(r.Prefix, prefix) || strings.HasPrefix(prefix, r.Prefix) {
			found = append(found, r)
		}
	}
	return found
}

func decodeRules(value []byte) (all rules, _ error) {
	if len(value) == 0 {
		return nil, nil
	}
	if err := json.Unmarshal(value, &all); err != nil {
		return nil, fmt.Errorf("decode the prefixes with history: %w", err)
	}
	return all, nil
}

// setting is the newest version of the setting that this node knows. It is immutable.
type setting struct {
	clusterID, key string
	version        version.Version
	rules          rules
}

// localSetting returns the newest setting that this node has stored or read. It does I/O only after a change.
func (s *Recorder) localSetting() *setting {
	known := s.setting.Load()
	if id := s.replica.Members.View().Cluster; id != known.clusterID {
		s.setting.CompareAndSwap(known, &setting{clusterID: id, key: SettingKey(id)})
		known = s.setting.Load()
	}
	meta, _ := s.replica.Store.Lookup(known.key) // zero without a readable record
	if meta.Version.Compare(known.version) <= 0 {
		return known
	}
	if record, err := s.replica.Store.Get(known.key); err == nil { // the disk repairs an unreadable record
		s.adopt(record)
	}
	return s.setting.Load()
}

// adopt applies a record of the setting, unless a newer one is known.
func (s *Recorder) adopt(record replication.Record) {
	all, err := decodeRules(record.Value)
	for err == nil { // otherwise the commands report the error
		known := s.setting.Load()
		if record.Key != known.key || record.Version.Compare(known.version) <= 0 {
			return
		}
		if s.setting.CompareAndSwap(known, &setting{known.clusterID, known.key, record.Version, all}) {
			return
		}
	}
}

// rulesFor returns the rules for a write. A node that is new or has been away may have missed a change, so it first
// asks a majority, unless the write needs none. If that fails, the rules are in doubt, but writes continue, because
// most keys have no history.
func (s *Recorder) rulesFor(level replication.Level) (_ rules, isInDoubt bool) {
	known := s.localSetting()
	if !s.cfg.MayBeBehind() || !needsMajority(s.replica.Members.View(), level) {
		return known.rules, false
	}
	return s.confirm(false)
}

// confirm asks a majority for the setting, unless there is a recent result. With retries, a failure counts only if it
// occurs during the call.
func (s *Recorder) confirm(retries bool) (_ rules, isInDoubt bool) {
	arrived := time.Now()
	s.confirming.Lock()
	defer s.confirming.Unlock()
	if time.Since(s.confirmedAt) > confirmInterval || retries && s.isInDoubt && !s.confirmedAt.After(arrived) {
		ctx, cancel := context.WithTimeout(context.Background(), confirmInterval)
		defer cancel()
		known := s.localSetting()
		own := []replication.KeyVersion{{Key: known.key, Version: known.version}}
		newer, _, err := s.cfg.Coordinator.Confirm(ctx, own, 0)
		for _, record := range newer {
			s.adopt(record)
		}
		s.confirmedAt = time.Now()
		s.isInDoubt = err != nil
	}
	return s.setting.Load().rules, s.isInDoubt
}

func needsMajority(view *replication.View, level replication.Level) bool {
	isMet := func(roster []string) bool { return int(level) >= replication.Majority(len(roster)) }
	return level.AcceptsMajority() || level == replication.LevelAll || slices.ContainsFunc(view.Rosters, isMet)
}

// readRules returns the rules as a majority has them.
func (s *Recorder) readRules(ctx context.Context) (rules, error) {
	record, _, err := s.cfg.Coordinator.Get(ctx, s.localSetting().key, replication.LevelQuorum)
	if err != nil && !errors.Is(err, replication.ErrNotFound) {
		return nil, err
	}
	s.adopt(record)
	return decodeRules(record.Value)
}

// changeRules commits a change of the rules, and returns the version of the result. change may be called several
// times, and the last call counts.
func (s *Recorder) changeRules(ctx context.Context, change func(rules) (rules, error)) (version.Version, error) {
	ctx, err := replication.NextStep(ctx)
	if err != nil {
		return version.Version{}, err
	}
	next := replication.Record{Key: s.localSetting().key, ContentType: "application/json"}
	var rejection error
	changeRecord := func(current replication.Record) (replication.Record, bool) {
		var before, after rules
		if before, rejection = decodeRules(current.Value); rejection == nil {
			after, rejection = change(before)
		}
		next.Value, _ = json.Marshal(after) // cannot fail: the times are those of clocks
		return next, rejection == nil && len(before)+len(after) > 0 && !bytes.Equal(next.Value, current.Value)
	}
	receipt, err := s.cfg.Coordinator.UpdateUnbatched(ctx, next.Key, replication.LevelQuorum, changeRecord)
	if unchanged, ok := errors.AsType[*replication.ConditionError](err); ok {
		return unchanged.Current.Version, rejection
	}
	if err == nil {
		next.Version = receipt.Version
		s.adopt(next)
	}
	return receipt.Version, err
}

// moveHorizon makes sure that the horizon of the rule for key is not before t.
func (s *Recorder) moveHorizon(ctx context.Context, key string, t time.Time) error {
	isNeeded := func(all rules) bool { return all.covers(key) && all[all.index(key)].Since.Before(t) }
	if !isNeeded(s.localSetting().rules) {
		return nil
	}
	_, err := s.changeRules(ctx, func(all rules) (rules, error) {
		if isNeeded(all) {
			all[all.index(key)].Since = t.UTC()
		}
		return all, nil
	})
	return err
}
