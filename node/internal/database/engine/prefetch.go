package engine

import (
	"errors"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

// All clients of a database wait while its lane reads a file. A transaction whose file does not arrive quickly
// leaves its round with a miss, and runs again once that file and its other known keys are loaded. For a while after a
// miss, the lane counts as cold, and requests load their known keys before they enter it. A lane that finds its records
// in memory, or that forwards its requests, never computes those keys.
const (
	// A round waits for files for shortDiskWait in total. It allows longDiskWait for a transaction that would have to
	// be rolled back, which repeats the pass.
	shortDiskWait = time.Millisecond
	longDiskWait  = 10 * time.Millisecond
	// coldTime is how long a lane counts as cold after a miss.
	coldTime = 2 * time.Second
	// maxLoadTime limits one wait for known keys, so that a long pipeline makes progress. batchLoadTime applies to a
	// forwarded batch, for which all clients of another node wait.
	maxLoadTime   = 500 * time.Millisecond
	batchLoadTime = 5 * time.Millisecond
	// maxMisses is the number of misses after which a transaction reads its files in the lane.
	maxMisses = 500
)

// miss aborts a transaction that must run again when the channel is closed.
type miss <-chan struct{}

// Error implements error.
func (miss) Error() string { return "the transaction has to wait for a file" }

func isMiss(err error) bool {
	_, ok := err.(miss)
	return ok
}

// KeySource names the keys that a transaction is known to read. Unlike a function, it needs no allocation.
type KeySource interface{ KnownKeys() []string }

// KeyList is a fixed KeySource.
type KeyList []string

// KnownKeys implements KeySource.
func (l KeyList) KnownKeys() []string { return l }

// readLocal is round.readLocal, except that it may abort the transaction with a miss, and may omit a flushed value.
func (tx *Tx) readLocal(key string) (record, bool) {
	r := tx.round
	if r.isDirect {
		return r.readLocal(key)
	}
	store := r.cfg.Replica.Store
	if local, isCached, err := store.Cached(key); isCached {
		local.Key = key
		return local, err == nil || errors.Is(err, replication.ErrNotFound)
	}
	if meta, err := store.Lookup(key); err == nil && !r.base.IsVisible(meta) {
		return record{Key: key, Version: meta.Version, Deleted: meta.Deleted}, true
	}
	if tx.mayMiss() {
		read := r.cfg.Replica.Prefetcher.Start(key, tx.transaction.ReadOnly)
		tx.awaitFile(read.Done)
		if read.IsStuck() {
			return record{Key: key}, false
		}
	}
	began := time.Now()
	local, isReadable := r.readLocal(key)
	tx.chargeDiskTime(time.Since(began))
	return local, isReadable
}

// mayMiss reports whether the transaction may leave its round. A long or large one stays, because repeating it for
// every few files would delay the others more than an exclusive run does. It leaves only for its preload.
func (tx *Tx) mayMiss() bool {
	t := tx.transaction
	isShort := tx.readBytes < largeRound &&
		(tx.uses < usesPerCheck || time.Since(tx.round.began)-tx.began < 2*MaxRoundTime)
	return t.Keys != nil && t.misses < maxMisses && !tx.round.isExclusive && (isShort || tx.needsPreload())
}

// needsRollback reports whether the transaction may have changed the head or a cached value.
func (tx *Tx) needsRollback() bool { return len(tx.read) > 0 || len(tx.written) > 0 || tx.changesHead }

// awaitFile aborts the transaction unless done is closed within the time that the round has left for files.
func (tx *Tx) awaitFile(done <-chan struct{}) {
	limit := shortDiskWait
	if tx.needsRollback() {
		limit = longDiskWait
	}
	began := time.Now()
	select {
	case <-done:
	case <-time.After(limit - tx.round.diskWait):
	}
	tx.round.diskWait += time.Since(began)
	if !sleep.IsClosed(done) {
		tx.transaction.misses++
		tx.round.missedAt.Store(new(time.Now()))
		tx.Abort(miss(done))
	}
}

// isCold reports whether the lane has had a miss recently. l may be nil.
func (l *lane) isCold() bool {
	return l != nil && l.missedAt.Load() != nil && time.Since(*l.missedAt.Load()) < coldTime
}

// loadKeys loads the known keys of transactions, for at most the given time.
func (e *Engine) loadKeys(limit time.Duration, transactions ...*Transaction) {
	var keys []string
	areReads := true
	for _, t := range transactions {
		areReads = areReads && t.ReadOnly
		if t.Keys != nil {
			keys = append(keys, t.Keys.KnownKeys()...)
		}
	}
	e.cfg.Replica.Prefetcher.Load(keys, limit, areReads)
}

// loadBatch loads the known keys of all requests in a batch concurrently. A request whose files take longer gets no
// turn, so its node sends it again with the next batch.
func (e *Engine) loadBatch(r *request) {
	var loads sync.WaitGroup
	rest := r.transactions
	for _, stage := range r.batch.stages {
		transactions := rest[:len(stage)]
		rest = rest[len(stage):]
		loads.Go(func() { e.loadKeys(batchLoadTime, transactions...) })
	}
	loads.Wait()
}
