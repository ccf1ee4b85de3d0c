package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"

	"github.com/protocol7/snakes/test/support/cluster"
)

func lockPlace(t *testing.T, c *client.Client, holders int, ttl time.Duration) (*client.Lock, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	return c.Lock(ctx, "k", client.LockConfig{TTL: ttl, Holders: holders, Purpose: "test"})
}

// Each slot has one holder at a time, whose token exceeds that of the previous holder. All slots
// are used.
func TestSemaphoreSlotHasOneHolder(t *testing.T) {
	_, c := newKey(t)
	var mu sync.Mutex // guards the two below
	held, tokens := make(map[int]bool), make(map[int]int64)
	together := make(chan struct{}) // closed once all three places are held
	var running sync.WaitGroup
	for range 9 {
		running.Go(func() {
			l, err := lockPlace(t, c, 3, time.Hour)
			if err != nil {
				t.Error(err)
				return
			}
			mu.Lock()
			if held[l.Place()] || l.Place() < 1 || l.Place() > 3 || l.Token() <= tokens[l.Place()] {
				t.Errorf("got place %d with token %d, while %v are held and had %v", l.Place(), l.Token(), held, tokens)
			}
			held[l.Place()], tokens[l.Place()] = true, l.Token()
			if len(held) == 3 && !isClosed(together) {
				close(together)
			}
			mu.Unlock()
			select {
			case <-together:
			case <-time.After(20 * time.Second):
				t.Error("three never had the lock at the same time")
			}
			mu.Lock()
			delete(held, l.Place())
			mu.Unlock()
			unlock(t, l)
		})
	}
	running.Wait()
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// A semaphore cannot be acquired as a plain lock, even by older clients, which look for a top-level
// token.
func TestSemaphoreCannotBeAcquiredAsAPlainLock(t *testing.T) {
	k, c := newKey(t)
	l, err := lockPlace(t, c, 3, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	var before struct{ Token int64 }
	if err := json.Unmarshal([]byte(k.value), &before); err != nil || before.Token != 0 {
		t.Errorf("clients of before find the token %d, %v", before.Token, err)
	}
	for _, holders := range []int{1, 2, 4} {
		if _, err := lockPlace(t, c, holders, time.Hour); !errors.Is(err, client.ErrNotLock) {
			t.Errorf("for %d holders: got %v", holders, err)
		}
	}
	unlock(t, l)
	fewer, err := lockPlace(t, c, 2, time.Hour)
	if err != nil || fewer.Token() <= l.Token() {
		t.Errorf("with another number while it is free: got %+v, %v", fewer, err)
	}
	unlock(t, fewer)
	k.change(`{"token":7}` + "\n")
	if _, err := lockPlace(t, c, 3, time.Hour); !errors.Is(err, client.ErrNotLock) {
		t.Errorf("a plain lock: got %v", err)
	}
}

// A holder frees the slots of dead holders, because the key does not expire while it is renewed.
func TestSemaphoreHolderFreesTheSlotsOfDeadHolders(t *testing.T) {
	t.Parallel()
	k, c := newKey(t)
	k.change(`{"places":[{"token":7,"holder":{"id":"dead","ttl":"1s"}},{"token":7}]}`)
	l, err := lockPlace(t, c, 2, time.Second)
	if err != nil || l.Place() != 2 {
		t.Fatalf("got %+v, %v", l, err)
	}
	defer unlock(t, l)
	cluster.Await(t, 20*time.Second, "a free place", func() error {
		k.mu.Lock()
		defer k.mu.Unlock()
		if strings.Contains(k.value, "dead") {
			return fmt.Errorf("the dead holder still has its place: %s", k.value)
		}
		return nil
	})
}

func TestListLockReturnsHoldersAndWaiters(t *testing.T) {
	_, c := newKey(t)
	var locks []*client.Lock
	for range 2 {
		l, err := lockPlace(t, c, 2, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		locks = append(locks, l)
	}
	var waiting sync.WaitGroup
	waiting.Go(func() {
		if l, err := lockPlace(t, c, 2, time.Hour); err != nil {
			t.Error(err)
		} else {
			unlock(t, l)
		}
	})
	cluster.Await(t, 10*time.Second, "a process that waits", func() error {
		list, err := c.ListLock(t.Context(), "k")
		if err != nil || len(list.Waiting) != 1 {
			return fmt.Errorf("got %+v, %w", list, err)
		}
		if got := fmt.Sprintln(list.Places, len(list.Holders), list.Holders[1].Place, list.Holders[1].Token == locks[1].Token(), list.Waiting[0].Purpose); got != "2 2 2 true test\n" {
			t.Errorf("got %s of %+v", got, list)
		}
		return nil
	})
	unlock(t, locks[0])
	waiting.Wait()
	unlock(t, locks[1])
	if list, err := c.ListLock(t.Context(), "k"); err != nil || len(list.Holders)+len(list.Waiting) != 0 {
		t.Errorf("in the end: got %+v, %v", list, err)
	}
}

// ListLock also shows the state locks of OpenTofu and Terraform.
func TestListLockReadsTerraformLocks(t *testing.T) {
	c := newClient(t, serve(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"ID":"1","Operation":"OperationTypeApply","Info":"","Who":"ann@host","Version":"1.11.5","Created":"2026-01-02T03:04:05Z","Path":""}`))
	}))
	got, err := c.ListLock(t.Context(), "state.lock")
	want := client.LockProcess{Host: "ann@host", Purpose: "OperationTypeApply", Since: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Place: 1}
	if err != nil || got.Places != 1 || len(got.Holders) != 1 || got.Holders[0] != want {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}
