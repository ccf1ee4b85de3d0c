package lockqueue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/service/lockstate"
	"github.com/protocol7/snakes/replication"
)

const ttl = 10 * time.Second

// testbed is three nodes that share one key.
type testbed struct {
	*testing.T
	nodes [3]*Queues

	mu          sync.Mutex // guards the fields below
	value       []byte     // nil if the key is missing
	updates     int        // since the last delete, including those without a write
	uncommitted []byte     // is passed to each change first, unless it is nil
	writes      int
	followers   map[chan struct{}]bool
	afterWrite  func() error // is called once, and gives the result of the update
	isFull      bool         // the value cannot grow
	onWait      func(*lockstate.Holder)
	isolation   error
}

// simulate runs test in fake time, and then checks that the nodes keep nothing.
func simulate(t *testing.T, test func(*testbed)) {
	synctest.Test(t, func(t *testing.T) {
		b := &testbed{T: t, value: []byte(`{"token":7}` + "\n"), followers: make(map[chan struct{}]bool)}
		b.nodes = [3]*Queues{New(b), New(b), New(b)}
		test(b)
		synctest.Sleep(lingerTime)
		for _, n := range b.nodes {
			if len(n.byKey)+n.idle.Len()+len(b.followers) > 0 || b.isolation == nil && strings.Contains(string(b.value), "waiting") {
				t.Errorf("%d queues and %d followers are left, and the value is %s", len(n.byKey), len(b.followers), b.value)
			}
		}
	})
}

func (b *testbed) locked(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *testbed) NotifyKey(_ string, changed chan struct{}) func() {
	b.locked(func() { b.followers[changed] = true })
	return func() { b.locked(func() { delete(b.followers, changed) }) }
}

func (b *testbed) CheckCurrent() (err error) {
	b.locked(func() { err = b.isolation })
	return err
}

func (b *testbed) parse() (lockstate.State, error) {
	if b.value == nil {
		return lockstate.Missing(1), nil
	}
	return lockstate.Parse(b.value)
}

func (b *testbed) deleteKey() {
	b.locked(func() {
		b.value = nil
		b.updates = 0
		for c := range b.followers {
			(&waiter{wake: c}).signal()
		}
	})
}

func (b *testbed) Peek() (s lockstate.State, err error) {
	b.locked(func() { s, err = b.parse() })
	return s, err
}

func (b *testbed) Update(_ context.Context, change func(*lockstate.State) bool) (s lockstate.State, err error) {
	var after func() error
	b.locked(func() {
		if trial, err := lockstate.Parse(b.uncommitted); err == nil {
			change(&trial)
		}
		b.updates++
		if s, err = b.parse(); !change(&s) {
			return
		}
		next, _ := s.Encode()
		if b.isFull && len(next) > len(b.value) {
			err = replication.ErrDiskFull
			return
		}
		b.value = next
		s.IsMissing = false
		b.writes++
		after, b.afterWrite = b.afterWrite, nil
		for c := range b.followers {
			(&waiter{wake: c}).signal()
		}
	})
	if after != nil {
		err = after()
	}
	return s, err
}

func (b *testbed) acquire(ctx context.Context, node int, id string, wait time.Duration) (Grant, error) {
	client := lockstate.Holder{ID: id, TTL: lockstate.Duration(ttl), Since: time.Now()}
	claim := lockstate.Claim{Client: client, Deadline: time.Now().Add(wait), Node: fmt.Sprint(node), MaxValue: 1 << 20}
	return b.nodes[node].Acquire(ctx, Request{Key: "k", Claim: claim, Store: b, OnWait: b.onWait})
}

func (b *testbed) want(node int, id string, wait time.Duration, want error) Grant {
	b.Helper()
	grant, err := b.acquire(b.Context(), node, id, wait)
	if !errors.Is(err, want) {
		b.Errorf("%s: got %v, want %v", id, err, want)
	}
	return grant
}

func (b *testbed) release(id string) {
	_, _ = b.Update(b.Context(), func(s *lockstate.State) bool { s.FreePlace(id); return true })
}

func (b *testbed) renew(id string) {
	_, _ = b.Update(b.Context(), func(s *lockstate.State) bool { return s.Renew(id) })
}

func TestWaitersAreServedInOrderWithoutDelay(t *testing.T) {
	simulate(t, func(b *testbed) {
		b.want(0, "holder", 0, nil)
		var order []int
		var waiters sync.WaitGroup
		for i := range 100 {
			waiters.Go(func() {
				if i%5 == 0 {
					b.want(i%3, fmt.Sprint(i), time.Second, errkind.ErrLockHeld)
					return
				}
				b.want(i*i/2%3, fmt.Sprint(i), time.Hour, nil)
				order = append(order, i)
				b.release(fmt.Sprint(i))
			})
			time.Sleep(time.Millisecond)
		}
		time.Sleep(2 * time.Second)
		began := time.Now()
		b.locked(func() { b.writes = -1 })
		b.release("holder")
		waiters.Wait()
		if !slices.IsSorted(order) || time.Since(began) > 0 || b.writes != 2*len(order) {
			b.Errorf("got the order %v after %v and %d writes", order, time.Since(began), b.writes)
		}
	})
}

func TestGrantIsUndoneOnlyIfNoClientCanRelyOnIt(t *testing.T) {
	for name, row := range map[string]struct {
		before, during func(*testbed)
		isHeld         bool
	}{
		"new grant":             {},
		"waiter arrives":        {during: func(b *testbed) { b.want(1, "other", time.Second, errkind.ErrLockHeld) }},
		"repeated grant":        {before: func(b *testbed) { b.want(1, "me", 0, nil) }, isHeld: true},
		"retry on the node":     {during: func(b *testbed) { b.want(0, "me", time.Second, nil) }, isHeld: true},
		"retry on another node": {during: func(b *testbed) { b.want(1, "me", time.Second, nil) }, isHeld: true},
		"fallback":              {during: func(b *testbed) { b.renew("me") }, isHeld: true},
		"reused ID":             {during: func(b *testbed) { b.release("me"); b.want(1, "me", 0, nil) }, isHeld: true},
	} {
		simulate(t, func(b *testbed) {
			if row.before != nil {
				row.before(b)
			}
			ctx, disconnect := context.WithCancel(b.Context())
			defer disconnect()
			b.afterWrite = func() error {
				disconnect()
				if row.during != nil {
					row.during(b)
				}
				return nil
			}
			_, err := b.acquire(ctx, 0, "me", time.Hour)
			if s, _ := b.Peek(); !errors.Is(err, context.Canceled) || (s.Holder != nil) != row.isHeld {
				b.Errorf("%s: got %v, and the value %s", name, err, b.value)
			}
		})
	}
}

func TestRetryOfTheHolderSkipsTheQueue(t *testing.T) {
	simulate(t, func(b *testbed) {
		first := b.want(0, "me", 0, nil)
		go b.want(1, "other", 3*time.Second, errkind.ErrLockHeld)
		synctest.Wait()
		if again := b.want(1, "me", time.Hour, nil); again.Token != first.Token || again.Start != first.Start {
			b.Errorf("got %+v after %+v", again, first)
		}
		time.Sleep(3 * time.Second)
	})
}

func TestUnknownOutcomeIsResolvedByTheNode(t *testing.T) {
	simulate(t, func(b *testbed) {
		b.afterWrite = func() error { return &replication.QuorumError{Written: replication.WrittenUnknown} }
		b.want(0, "me", 0, nil)
	})
}

func TestShortWaitsReplaceADeadHolder(t *testing.T) {
	simulate(t, func(b *testbed) {
		dead := b.want(0, "dead", 0, nil)
		for range 3 {
			b.want(1, "me", 2*time.Second, errkind.ErrLockHeld)
			time.Sleep(time.Second)
		}
		if took := b.want(1, "me", 2*time.Second, nil).Start.Sub(dead.Start); took != ttl {
			b.Errorf("got the lock after %v, want %v", took, ttl)
		}
	})
}

// A failed renewal has reached one replica, and a later renewal commits the same count.
func TestTTLCountsFromTheCommittedRenewal(t *testing.T) {
	simulate(t, func(b *testbed) {
		began := b.want(0, "holder", 0, nil).Start
		s, _ := b.Peek()
		s.Renew("holder")
		b.uncommitted, _ = s.Encode()
		time.AfterFunc(ttl/2, func() { b.renew("holder") })
		if took := b.want(1, "me", time.Hour, nil).Start.Sub(began); took < ttl/2+ttl || took > ttl/2+ttl+confirmDelay {
			b.Errorf("got the lock after %v", took)
		}
	})
}

func TestCancelAndIsolationEndTheWait(t *testing.T) {
	simulate(t, func(b *testbed) {
		b.want(0, "holder", 0, nil)
		for i := range 5 {
			go b.want(1, fmt.Sprint(i), time.Hour, replication.ErrBehind)
		}
		time.AfterFunc(time.Second, func() { b.nodes[1].Cancel("k", "me") })
		b.want(1, "me", time.Hour, context.Canceled)
		b.locked(func() { b.isolation = replication.ErrBehind })
		b.renew("holder")
	})
}

func TestWaitContinuesOnAFullDisk(t *testing.T) {
	simulate(t, func(b *testbed) {
		b.want(0, "dead", 0, nil)
		b.isFull = true
		b.want(1, "me", time.Hour, nil)
	})
}

func TestHolderIsReportedBeforeTheFirstWriteAndThenRegularly(t *testing.T) {
	simulate(t, func(b *testbed) {
		began := b.want(0, "holder", 0, nil).Start
		var reports []string
		b.onWait = func(h *lockstate.Holder) {
			reports = append(reports, fmt.Sprint(h.ID, " ", time.Since(began), b.writes))
		}
		b.want(1, "me", 6*time.Second, errkind.ErrLockHeld)
		if want := []string{"holder 0s 1", "holder 2.5s 2", "holder 5s 2"}; !slices.Equal(reports, want) {
			b.Errorf("got %q, want %q", reports, want)
		}
	})
}

func TestWaitersWaitOneTTLAfterADelete(t *testing.T) {
	simulate(t, func(b *testbed) {
		b.want(0, "holder", 0, nil)
		granted := make(chan time.Time, 6)
		for i := range cap(granted) {
			go func() {
				grant := b.want(i%3, fmt.Sprint(i), time.Hour, nil)
				b.release(fmt.Sprint(i))
				granted <- grant.Start
			}()
		}
		go b.want(1, "impatient", ttl, errkind.ErrLockHeld)
		time.Sleep(ttl / 2)
		deleted := time.Now()
		b.deleteKey()
		synctest.Sleep(ttl - time.Millisecond)
		b.locked(func() {
			if b.value != nil || b.updates > 20 {
				b.Errorf("got the value %s after %d updates, want no write and few reads", b.value, b.updates)
			}
		})
		for range cap(granted) {
			if took := (<-granted).Sub(deleted); took < ttl || took > ttl+time.Second {
				b.Errorf("got the lock %v after the delete, want %v", took, ttl)
			}
		}
	})
}

func TestPollsWaitOneTTLAfterADelete(t *testing.T) {
	simulate(t, func(b *testbed) {
		b.want(0, "holder", 0, nil)
		b.want(1, "me", 0, errkind.ErrLockHeld)
		b.deleteKey()
		deleted := time.Now()
		for range 5 {
			b.want(1, "me", 0, errkind.ErrLockHeld)
			time.Sleep(ttl / 5)
		}
		if took := b.want(1, "me", 0, nil).Start.Sub(deleted); took != ttl {
			b.Errorf("got the lock %v after the delete, want %v", took, ttl)
		}
		b.deleteKey()
		b.want(2, "newcomer", 0, nil)
	})
}
