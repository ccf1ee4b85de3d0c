package tokenstore

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// Coordinator reads and changes the record on a majority.
type Coordinator interface {
	Get(ctx context.Context, key string, level replication.Level) (replication.Record, replication.Receipt, error)
	UpdateUnbatched(
		ctx context.Context, key string, level replication.Level,
		change func(replication.Record) (replication.Record, bool),
	) (replication.Receipt, error)
}

// Disk is the node's own copy of the data. Lookup does no I/O.
type Disk interface {
	Lookup(key string) (replication.Meta, error)
	Get(key string) (replication.Record, error)
}

// Config configures a Store. All fields except Uptime are required.
type Config struct {
	// Tokens holds the file tokens, and receives the merged set. If it holds nil, the node needs no tokens, and it
	// stays nil. Only the Store may change it.
	Tokens      *atomic.Pointer[token.Set]
	Coordinator Coordinator
	Disk        Disk
	Cluster     func() *membership.Snapshot
	// Usage returns the disk space of the keys with a prefix on this node, and whether the node has all data.
	Usage func(prefix string) (bytes int64, isComplete bool)
	// Send delivers a message to [Store.HandleNotice] on another node, and returns the response.
	Send func(ctx context.Context, id string, message []byte) ([]byte, error)
	// Uptime is a clock that includes suspended time. The default is the monotonic clock.
	Uptime func() time.Duration
	Logger hclog.Logger
}

// Store is one node's view of the stored tokens. It is safe for concurrent use.
type Store struct {
	cfg Config

	confirmation atomic.Pointer[confirmation]
	isUsed       atomic.Bool     // a request has depended on the record since Run last looked
	wake         chan struct{}   // signals an idle Run
	onDisk       version.Version // of the last record that followDisk has offered; only New and Run use it

	mu      sync.Mutex // guards the fields below, and changes of cfg.Tokens
	key     string     // of the applied record; it changes when the node joins a cluster
	version version.Version
	tokens  []token.Stored
	offers  uint64 // the number of calls of offer
}

// New returns a Store that has applied the node's own copy of the record.
func New(cfg Config) *Store {
	if cfg.Uptime == nil {
		started := time.Now()
		cfg.Uptime = func() time.Duration { return time.Since(started) }
	}
	s := &Store{cfg: cfg, wake: make(chan struct{}, 1)}
	s.confirmation.Store(&confirmation{replaced: make(chan struct{})})
	s.apply(replication.Record{}) // a node that restarts within its process inherits the merged set
	s.followDisk()
	return s
}

// SetFile replaces the file tokens.
func (s *Store) SetFile(file *token.Set) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.publish(file)
}

// Grants returns the grants of the file tokens and the stored tokens.
func (s *Store) Grants() []token.Grant {
	if set := s.cfg.Tokens.Load(); set != nil {
		return set.Grants()
	}
	return nil
}

// HasTokens reports whether this node knows of a stored token. It does no I/O.
func (s *Store) HasTokens() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.tokens) > 0
}

func (s *Store) currentKey() string { return Key(s.cfg.Cluster().ClusterID) }

// hasRecord reports whether this node has a record, even an empty or corrupt one. It does no I/O.
func (s *Store) hasRecord() bool {
	_, err := s.cfg.Disk.Lookup(s.currentKey())
	return !errors.Is(err, replication.ErrNotFound) || s.HasTokens()
}

// followDisk offers the node's own copy of the record if it has changed.
func (s *Store) followDisk() {
	key := s.currentKey()
	meta, err := s.cfg.Disk.Lookup(key)
	if err != nil || meta.Version == s.onDisk {
		return
	}
	record, err := s.cfg.Disk.Get(key)
	if err != nil {
		return // the disk reports and repairs an unreadable record
	}
	s.onDisk = record.Version
	s.offer(record)
}

// offer applies a record unless the applied one is at least as new.
func (s *Store) offer(record replication.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.offers++
	if s.isNewer(record) {
		s.apply(record)
	}
}

// read reads the record from a majority and applies it. The result also replaces a newer record that was offered
// before the read started, because the cluster has then lost that record or has not committed it.
func (s *Store) read(ctx context.Context, key string) error {
	s.mu.Lock()
	offers := s.offers
	s.mu.Unlock()
	record, err := s.get(ctx, key)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isNewer(record) || s.offers == offers && record.Version != s.version {
		s.apply(record)
	}
	return nil
}

// get reads the record from a majority. A missing record has only a key.
func (s *Store) get(ctx context.Context, key string) (replication.Record, error) {
	record, _, err := s.cfg.Coordinator.Get(ctx, key, replication.LevelQuorum)
	if errors.Is(err, replication.ErrNotFound) {
		return replication.Record{Key: key}, nil
	}
	return record, err
}

// isNewer reports whether record follows the applied one. The caller holds s.mu.
func (s *Store) isNewer(record replication.Record) bool {
	return record.Key != s.key || record.Version.Compare(s.version) > 0
}

// apply makes the node accept the tokens of a record. The caller holds s.mu.
func (s *Store) apply(record replication.Record) {
	s.key = record.Key
	s.version = record.Version
	s.tokens = nil
	entries, err := decode(record.Value)
	if err != nil {
		s.cfg.Logger.Error("rejecting all stored tokens", "error", err)
	}
	for _, e := range entries {
		grant, err := e.grant()
		if err != nil {
			s.cfg.Logger.Error("rejecting a stored token that this release does not support",
				"token", e.name(), "error", err)
			continue
		}
		s.tokens = append(s.tokens, token.Stored{Hash: e.hash(), Grant: grant})
	}
	s.publish(s.cfg.Tokens.Load())
}

// publish merges the stored tokens with those of file, and revokes all others. The caller holds s.mu.
func (s *Store) publish(file *token.Set) {
	if file != nil {
		file.WithStored(s.tokens).Replace(s.cfg.Tokens.Load(), s.cfg.Tokens.Store)
	}
}
