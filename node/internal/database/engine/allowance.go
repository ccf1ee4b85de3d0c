package engine

import (
	"maps"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
)

const (
	// baseAllowance is what a removal earns in addition to the size of the data that it has read. A worker that
	// takes a job also writes a lock, a result and an event.
	baseAllowance = 256 << 10
	// allowanceTime is how long a shared allowance lasts after the last pop.
	allowanceTime = 10 * time.Second
)

// allowances holds the disk space that the clients of each scope may use on this node when space has run out.
// Celery and RQ pop a job and then record it in another transaction, often on another connection. Rejecting that
// transaction would lose the job.
type allowances struct {
	limit int64 // of each allowance
	// saved is the state after the last round that has succeeded, and changed what the running pass has changed.
	saved, changed map[string]allowance
	// now is the time of the pass, and lasting the amount that needs no pop and does not expire.
	now     time.Time
	lasting int64

	// mu guards savedLasting and the changes to saved, for Engine.SharedAllowance.
	mu           sync.Mutex
	savedLasting int64
}

type allowance struct {
	bytes    int64
	poppedAt time.Time
}

func newAllowances(limit int64) *allowances {
	return &allowances{limit: limit, saved: make(map[string]allowance), changed: make(map[string]allowance)}
}

// beginPass discards the changes of a pass that was not saved.
//
// If a database redelivers all pops, each scope starts with an allowance, because workers of unknown libraries may
// register before their first pop. Elsewhere only the writes of known workers have it. Only pops refill it, so other
// writes cannot use up the reserves.
func (a *allowances) beginPass(now time.Time, settings head.Settings) {
	clear(a.changed)
	a.now = now
	a.lasting = 0
	if settings.Redeliver {
		a.lasting = baseAllowance
	}
}

// save keeps the changes of a pass that has succeeded.
func (a *allowances) save() {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.Copy(a.saved, a.changed)
	a.savedLasting = a.lasting
}

// SharedAllowance returns how many bytes the clients with a policy may still add to a database without space.
// isWorker is as for Tx.NoteWorker.
func (e *Engine) SharedAllowance(number int, policy Policy, isWorker bool) int64 {
	l := e.lane(number)
	if l == nil {
		return 0
	}
	scope, _ := policy.Scope()
	a := l.allowances
	a.mu.Lock()
	defer a.mu.Unlock()
	committed := allowances{saved: a.saved, now: time.Now(), lasting: a.savedLasting}
	return committed.get(scope, isWorker).bytes
}

func (a *allowances) get(scope string, isWorker bool) allowance {
	lasting := a.lasting
	if isWorker {
		lasting = baseAllowance
	}
	current, found := a.changed[scope]
	if !found {
		current, found = a.saved[scope]
	}
	if !found || a.now.Sub(current.poppedAt) >= allowanceTime && current.bytes > lasting {
		current.bytes = lasting
	}
	return current
}

// add adds what a pop has earned.
func (a *allowances) add(scope string, bytes int64) {
	a.changed[scope] = allowance{min(a.get(scope, false).bytes+bytes, a.limit), a.now}
}

// spend deducts bytes, and reports whether the allowance was large enough.
func (a *allowances) spend(scope string, bytes int64, isWorker bool) bool {
	current := a.get(scope, isWorker)
	if bytes > current.bytes {
		return false
	}
	current.bytes -= bytes
	a.changed[scope] = current
	return true
}
