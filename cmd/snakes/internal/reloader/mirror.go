package reloader

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/cmd/snakes/internal/plan"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/keyfile"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// The limits of the keys under a prefix, and of the total size of their values.
const (
	MaxKeys  = 100_000
	MaxBytes = plan.MaxValue
)

var errLimit = fmt.Errorf("there are more than %d keys or %d MiB of values; watch a longer prefix",
	MaxKeys, MaxBytes>>20)

// Snapshot is the result of a complete read of a prefix. It is not atomic across keys.
type Snapshot struct {
	// Digest covers the names, values and content types.
	Digest [sha256.Size]byte
	// Encode returns the keys in the format of 'snakes export'. It is valid until the next read.
	Encode func() ([]byte, error)
	// Unseen has the events whose writes the read did not find, because they were still in flight.
	Unseen []client.Event
}

// Mirror is a copy of the keys with a prefix. It is not safe for concurrent use.
type Mirror struct {
	plan.Cluster
	Prefix string

	values map[string]mirrored
}

type mirrored struct {
	plan.State
	entry  keyfile.Entry
	digest plan.Digest
	isLock bool
}

// Read brings the copy up to date. events has the latest event of each key that may have changed.
func (m *Mirror) Read(ctx context.Context, events map[string]client.Event) (Snapshot, error) {
	values, outdated, err := m.list(ctx, events)
	if err != nil {
		return Snapshot{}, err
	}
	size := 0
	for _, v := range values {
		size += len(v.Value.Data)
	}
	members := sync.OnceValues(func() (client.Members, error) {
		ctx, cancel := cli.WithTimeout(ctx, m.Timeout)
		defer cancel()
		return m.Client.Members(ctx)
	})
	for state, err := range m.Cluster.Read(ctx, outdated) {
		if err != nil {
			return Snapshot{}, err
		}
		if state.Value == nil {
			continue
		}
		if state.IsPartial {
			return Snapshot{}, fmt.Errorf("%s exceeds %d MiB, or changed while it was read", state.Key, MaxBytes>>20)
		}
		if size += len(state.Value.Data); size > MaxBytes {
			return Snapshot{}, errLimit
		}
		entry, err := m.entryOf(ctx, state, members)
		if err != nil {
			return Snapshot{}, err
		}
		values[state.Key] = mirrored{state, entry, plan.DigestOf(*state.Value), state.IsLock()}
	}
	m.values = values
	return m.snapshot(events), nil
}

// list returns the copies that are still current, and the keys that must be read. Those include the keys that
// the listing lacks unexpectedly, because a listing can show a failed delete that only one node has.
func (m *Mirror) list(
	ctx context.Context, events map[string]client.Event,
) (current map[string]mirrored, outdated []client.Key, _ error) {
	current = make(map[string]mirrored, len(m.values))
	isListed := make(map[string]bool, len(m.values))
	size := int64(0)
	for keys, err := range m.List(ctx, m.Prefix) {
		if err != nil {
			return nil, nil, err
		}
		for _, key := range keys {
			isListed[key.Key] = true
			if size += key.Size; size > MaxBytes || len(isListed) > MaxKeys {
				return nil, nil, errLimit
			}
			if v, found := m.values[key.Key]; found && v.ETag == key.ETag {
				current[key.Key] = v
			} else {
				outdated = append(outdated, key)
			}
		}
	}
	for key := range m.values {
		if !isListed[key] {
			outdated = append(outdated, client.Key{Key: key})
		}
	}
	for key, e := range events {
		if _, found := m.values[key]; e.Type == client.Put && !isListed[key] && !found {
			outdated = append(outdated, client.Key{Key: key})
		}
	}
	return current, outdated, nil
}

// entryOf returns a value as an export has it. Only keys with a high number or a shortened name need requests.
func (m *Mirror) entryOf(
	ctx context.Context, s plan.State, members func() (client.Members, error),
) (keyfile.Entry, error) {
	e := keyfile.Entry{
		Key: client.DecodeName(s.Key), KeepSlash: true,
		Value: s.Value.Data, Type: s.Value.ContentType, ExpiresAt: s.Value.Ends,
	}
	if number := dbnumber.Of(s.Key); number >= token.StandardDatabases {
		view, err := members()
		if err != nil {
			return e, err
		}
		e.InDatabase = slices.Contains(view.AtomicDatabases, number)
	}
	if _, _, isShortened := client.CutShortened(s.Key); !isShortened {
		return e, nil
	}
	ctx, cancel := cli.WithTimeout(ctx, m.Timeout)
	defer cancel()
	page, err := m.Client.Keys(ctx, client.Span{Prefix: s.Key, Limit: 1, Values: true}, client.Default)
	if len(page.Keys) > 0 && page.Keys[0].Key == s.Key && page.Keys[0].LongKey != "" {
		e.Key = client.DecodeName(page.Keys[0].LongKey)
	}
	return e, err
}

func (m *Mirror) snapshot(events map[string]client.Event) (s Snapshot) {
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(m.values)), func(key string) bool { return m.values[key].isLock })
	hash := sha256.New()
	for _, key := range keys {
		digest := m.values[key].digest
		hash.Write(append([]byte(key+"\n"), digest[:]...))
	}
	hash.Sum(s.Digest[:0])
	s.Encode = func() ([]byte, error) { return m.encode(keys) }
	for key, e := range events {
		if !reflects(m.values[key].ETag, e) {
			s.Unseen = append(s.Unseen, e)
		}
	}
	return s
}

// reflects reports whether a read is at least as new as an event. etag is empty if the read found no value.
func reflects(etag string, e client.Event) bool {
	if etag == "" {
		return e.Type == client.Deleted // if a later delete has followed a put, its event replaces e
	}
	return !plan.IsOlder(etag, e.ETag)
}

func (m *Mirror) encode(keys []string) ([]byte, error) {
	var text bytes.Buffer
	out := keyfile.NewWriter(&text, keyfile.Lines)
	for _, key := range keys {
		if err := out.Write(m.values[key].entry); err != nil {
			return nil, err
		}
	}
	err := out.Close()
	return text.Bytes(), err
}
