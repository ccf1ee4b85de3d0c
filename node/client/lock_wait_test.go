package client_test

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// held is the value of a lock that is held for at least an hour.
const held = `{"token":7,"holder":{"id":"other","ttl":"1h"}}`

// keyOnAMachine runs f in fake time, with a key, the machine of its only server, and a client.
func keyOnAMachine(t *testing.T, f func(t *testing.T, k *oneKey, m *machine, c *client.Client)) {
	synctest.Test(t, func(t *testing.T) {
		k := &oneKey{changed: make(chan struct{})}
		m := &machine{handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Snakes-Node", "a")
			k.ServeHTTP(w, r)
		})}
		m.start()
		defer m.stop()
		c := machines{"a:80": m}.client(t, "http://a")
		defer c.Close()
		f(t, k, m, c)
	})
}

// Lock waits through an outage of all nodes for as long as its context allows.
func TestLockWaitsThroughAnOutage(t *testing.T) {
	keyOnAMachine(t, func(t *testing.T, k *oneKey, m *machine, c *client.Client) {
		k.change(held)
		time.AfterFunc(5*time.Second, m.stop)
		time.AfterFunc(5*time.Minute, m.start)
		time.AfterFunc(6*time.Minute, func() { k.change(`{"token":7}` + "\n") })
		began := time.Now()
		l := lock(t, c, time.Hour)
		if took := time.Since(began); took < 6*time.Minute || took > 6*time.Minute+time.Second || l.Token() <= 7 {
			t.Errorf("got token %d after %v", l.Token(), took)
		}
		unlock(t, l)
	})
}

// After a timeout, the error explains why the lock was not acquired.
func TestLockTimeoutReportsItsCause(t *testing.T) {
	for name, row := range map[string]struct {
		happens func(k *oneKey, m *machine)
		want    error
	}{
		"another holder":  {func(k *oneKey, _ *machine) { k.change(held) }, client.ErrLockHeld},
		"too few members": {func(k *oneKey, _ *machine) { k.refuses("quorum") }, client.ErrQuorum},
		"too few members later": {func(k *oneKey, _ *machine) {
			k.change(held)
			time.AfterFunc(time.Second, func() { k.refuses("quorum"); k.again() })
		}, client.ErrQuorum},
		"no server later": {func(k *oneKey, m *machine) {
			k.change(held)
			time.AfterFunc(time.Second, m.stop)
			time.AfterFunc(time.Minute, m.start)
		}, client.ErrUnreachable},
		"silence": {func(k *oneKey, _ *machine) { k.silent = true }, client.ErrUnreachable},
	} {
		t.Run(name, func(t *testing.T) {
			keyOnAMachine(t, func(t *testing.T, k *oneKey, m *machine, c *client.Client) {
				row.happens(k, m)
				brief, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				_, err := c.Lock(brief, "k", client.LockConfig{})
				if !errors.Is(err, row.want) || !errors.Is(err, context.DeadlineExceeded) || row.want != client.ErrLockHeld && errors.Is(err, client.ErrLockHeld) {
					t.Errorf("got %v, want %v and that the time is up", err, row.want)
				}
				time.Sleep(2 * time.Minute) // the server is back by then
			})
		})
	}
}

// An outage is reported once to a lock waiter or a watch, even if no server has ever responded.
func TestOutageIsReportedOnce(t *testing.T) {
	keyOnAMachine(t, func(t *testing.T, k *oneKey, m *machine, c *client.Client) {
		m.stop()
		time.AfterFunc(time.Hour, m.start)
		var reasons []error
		l, err := c.Lock(t.Context(), "k", client.LockConfig{Outage: func(reason error) { reasons = append(reasons, reason) }})
		if err != nil || len(reasons) != 1 || !errors.Is(reasons[0], client.ErrUnreachable) {
			t.Fatalf("got %v, and was told %v", err, reasons)
		}
		unlock(t, l)
		time.AfterFunc(time.Minute, m.stop)
		time.AfterFunc(time.Hour, m.start)
		outages, end := 0, time.Now().Add(2*time.Hour)
		for e, err := range c.Watch(t.Context(), client.Watch{Patience: -1, Outages: true}) {
			if err != nil {
				t.Fatal(err)
			}
			if e.Type == client.Outage {
				outages++
			}
			if time.Now().After(end) {
				break
			}
		}
		if outages != 1 {
			t.Errorf("a watch was told of %d outages", outages)
		}
	})
}

// With NoWait, the holder keeps the lock and no waiter is recorded. A lost response is still
// resolved.
func TestLockWithNoWaitReturnsImmediately(t *testing.T) {
	for name, row := range map[string]struct {
		happens func(k *oneKey, m *machine)
		want    error // nil if the lock is acquired
	}{
		"free":                  {func(*oneKey, *machine) {}, nil},
		"left to who waited":    {func(k *oneKey, _ *machine) { k.change(`{"token":7,"awaited":true}`) }, nil},
		"held":                  {func(k *oneKey, _ *machine) { k.change(held) }, client.ErrLockHeld},
		"no answer to the take": {func(k *oneKey, _ *machine) { k.hangsUp = true }, nil},
		"too few members":       {func(k *oneKey, _ *machine) { k.refuses("quorum") }, client.ErrQuorum},
		"no server":             {func(_ *oneKey, m *machine) { m.stop(); time.AfterFunc(time.Minute, m.start) }, client.ErrUnreachable},
	} {
		t.Run(name, func(t *testing.T) {
			keyOnAMachine(t, func(t *testing.T, k *oneKey, m *machine, c *client.Client) {
				row.happens(k, m)
				before, began := k.value, time.Now()
				l, err := c.Lock(t.Context(), "k", client.LockConfig{NoWait: true, Outage: func(error) { t.Error("it waits for a server") }})
				if took := time.Since(began); !errors.Is(err, row.want) || took > time.Second {
					t.Errorf("got %v after %v, want %v", err, took, row.want)
				}
				if row.want != nil && k.value != before {
					t.Errorf("it has written %s over %s", k.value, before)
				}
				if l != nil {
					unlock(t, l)
				}
				time.Sleep(2 * time.Minute) // the server is back by then
			})
		})
	}
}

// A second Unlock, as from a deferred call, succeeds whoever holds the lock by then.
func TestUnlockIsIdempotent(t *testing.T) {
	keyOnAMachine(t, func(t *testing.T, k *oneKey, _ *machine, c *client.Client) {
		l := lock(t, c, time.Minute)
		unlock(t, l)
		unlock(t, l)
		k.change(held)
		unlock(t, l)
		time.Sleep(time.Hour)
		unlock(t, l)
	})
}
