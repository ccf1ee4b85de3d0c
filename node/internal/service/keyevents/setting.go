package keyevents

import (
	"context"
	"encoding/json"
	"errors"
	"maps"

	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// settingKey is the key of the setting. Its value is a JSON object that maps each scope to an
// object, which maps each token label to its flags.
const settingKey = replication.SettingPrefix + "notify-keyspace-events"

type storedSetting map[string]map[string]string

// decodeSetting returns the setting in a record. A missing or invalid one is empty.
func decodeSetting(r replication.Record) storedSetting {
	var stored storedSetting
	if json.Unmarshal(r.Value, &stored) != nil || stored == nil {
		return make(storedSetting)
	}
	return stored
}

// setting is one version of the setting. It is immutable.
type setting struct {
	version version.Version
	scopes  map[string]Flags // the union of the flags of each scope
}

// current returns the flags of each scope, according to the newest record that this node knows.
func (n *Notifier) current() map[string]Flags {
	cached := n.setting.Load()
	meta, _ := n.cfg.Store.Lookup(settingKey) // zero without a readable record
	if meta.Version.Compare(cached.version) <= 0 {
		return cached.scopes
	}
	if meta.Deleted {
		return n.adopt(replication.Record{Version: meta.Version})
	}
	record, err := n.cfg.Store.Get(settingKey)
	if err != nil {
		return cached.scopes // until the record has been repaired
	}
	return n.adopt(record)
}

// adopt caches the setting in record unless a newer one is cached, and returns the cached flags.
func (n *Notifier) adopt(record replication.Record) map[string]Flags {
	next := &setting{version: record.Version, scopes: make(map[string]Flags)}
	for scope, names := range decodeSetting(record) {
		for _, text := range names {
			flags, _ := ParseFlags(text) // Enable has validated it
			next.scopes[scope] |= flags
		}
	}
	for {
		cached := n.setting.Load()
		if next.version.Compare(cached.version) <= 0 {
			return cached.scopes
		}
		if n.setting.CompareAndSwap(cached, next) {
			return next.scopes
		}
	}
}

// Refresh reads the setting from a majority, because this node may have been down when it changed.
// It implements pubsub.Config.BeforeLease.
func (n *Notifier) Refresh(ctx context.Context) error {
	record, _, err := n.cfg.Coordinator.Get(ctx, settingKey, replication.LevelQuorum)
	if errors.Is(err, replication.ErrNotFound) {
		return nil
	}
	if err == nil {
		n.adopt(record)
	}
	return err
}

// Flags returns the flags that apply to the subscribers of a scope.
func (n *Notifier) Flags(scope string) Flags { return n.current()[scope] }

// Enable adds flags to those of the grant's application, on all nodes. Without any flag, it removes
// the flags of that application. ctx must carry the deadline of the client's request.
func (n *Notifier) Enable(ctx context.Context, grant token.Grant, flags Flags) error {
	change := func(current replication.Record) (replication.Record, bool) {
		stored := decodeSetting(current)
		names := make(map[string]string)
		maps.Copy(names, stored[grant.Prefix])
		before, _ := ParseFlags(names[grant.Label()])
		names[grant.Label()] = (before | flags).String()
		stored[grant.Prefix] = names
		if flags == 0 {
			delete(names, grant.Label())
		}
		if len(names) == 0 {
			delete(stored, grant.Prefix)
		}
		value, _ := json.Marshal(stored) // cannot fail: only strings
		isChanged := before|flags != before || flags == 0 && before != 0
		return replication.Record{Value: value, ContentType: "application/json"}, isChanged
	}
	_, err := n.cfg.Coordinator.Update(ctx, settingKey, replication.LevelDefault, change)
	if _, isNoOp := errors.AsType[*replication.ConditionError](err); isNoOp {
		return nil
	}
	return err
}
