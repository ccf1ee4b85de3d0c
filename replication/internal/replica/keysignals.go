package replica

import (
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/wait"
)

// keySignals holds the channels of NotifyKey. The zero value is ready to use.
type keySignals struct {
	mu    sync.RWMutex // guards the fields below
	byKey map[string][]wait.Signal
	poll  *time.Timer // runs only while byKey is not empty
}

// NotifyKey sends to changed, without blocking, whenever this node may have stored a record of key,
// and periodically while CheckCurrent fails. changed needs a capacity of one. Unlike a Watch, it does
// not batch changes, so it suits only a few receivers per key. The caller must call stop once.
func (r *Replica) NotifyKey(key string, changed chan struct{}) (stop func()) {
	k := &r.keySignals
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.byKey) == 0 {
		k.byKey = make(map[string][]wait.Signal)
		k.poll = time.AfterFunc(cutOffPoll, r.pollKeySignals)
	}
	k.byKey[key] = append(k.byKey[key], changed)
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.byKey[key] = slices.DeleteFunc(k.byKey[key], func(s wait.Signal) bool { return s == changed })
		if len(k.byKey[key]) == 0 {
			delete(k.byKey, key)
		}
		if len(k.byKey) == 0 {
			k.poll.Stop()
		}
	}
}

// CheckCurrent returns an error if this node may be missing writes. It wraps ErrNotReady if the node
// is not synced, and ErrBehind if it is partitioned from the majority.
func (r *Replica) CheckCurrent() error {
	if r.isCutOff() {
		return kv.ErrBehind
	}
	return r.CheckSynced()
}

func (r *Replica) pollKeySignals() {
	isCurrent := r.CheckCurrent() == nil
	k := &r.keySignals
	k.mu.RLock()
	defer k.mu.RUnlock()
	if len(k.byKey) > 0 {
		k.poll.Reset(cutOffPoll)
	}
	if isCurrent {
		return
	}
	for _, signals := range k.byKey {
		for _, s := range signals {
			s.Send()
		}
	}
}

func (k *keySignals) send(key string) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	for _, s := range k.byKey[key] {
		s.Send()
	}
}
