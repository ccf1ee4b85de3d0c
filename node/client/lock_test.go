package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// oneKey is a fake server with a single key. It supports conditional writes and watches.
type oneKey struct {
	mu      sync.Mutex // guards the fields below
	value   string     // empty: there is none
	version int
	ttl     string        // of the last write
	changed chan struct{} // closed at the next change
	// With hangsUp, the next write is applied but gets no response. With silent, no request gets a
	// response.
	hangsUp bool
	silent  bool
	// refusal, if not empty, is the error code for all requests.
	refusal string
	// With delays, the next write gets no response and is applied only when late is called. late
	// reports whether its condition held.
	delays bool
	late   func() bool
}

func (k *oneKey) set(value string) {
	k.value, k.version = value, k.version+1
	close(k.changed)
	k.changed = make(chan struct{})
}

// change simulates an unconditional write by another client.
func (k *oneKey) change(value string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.set(value)
}

// again writes the same value.
func (k *oneKey) again() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.set(k.value)
}

func (k *oneKey) refuses(code string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.refusal = code
}

func (k *oneKey) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, "/-/locks/") { // like a node before 1.9.0
		answerProblem(w, http.StatusNotFound, "not-found")
		return
	}
	if r.URL.Path == "/-/watch" {
		k.watch(w, r)
		return
	}
	body, _ := io.ReadAll(r.Body)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.silent {
		k.mu.Unlock()
		<-r.Context().Done()
		k.mu.Lock()
		return
	}
	if k.refusal != "" {
		answerProblem(w, http.StatusServiceUnavailable, k.refusal)
		return
	}
	if r.Method == http.MethodPut && k.delays {
		k.delays, k.late = false, func() bool { return k.put(r.Header, body) }
		k.mu.Unlock()
		<-r.Context().Done()
		k.mu.Lock()
		return
	}
	switch {
	case r.Method == http.MethodGet && k.value == "":
		answerProblem(w, http.StatusNotFound, "not-found")
	case r.Method == http.MethodGet:
		w.Header().Set("ETag", k.tag())
		fmt.Fprint(w, k.value)
	case k.put(r.Header, body):
		k.ttl = r.URL.Query().Get("ttl")
		if k.hangsUp {
			k.hangsUp = false
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusCreated)
	default:
		answerProblem(w, http.StatusPreconditionFailed, "precondition-failed")
	}
}

func (k *oneKey) tag() string { return fmt.Sprintf("%q", fmt.Sprint(k.version)) }

// put writes if the condition holds, and reports whether it does.
func (k *oneKey) put(condition http.Header, body []byte) bool {
	holds := k.value == "" && condition.Get("If-None-Match") == "*" || k.value != "" && condition.Get("If-Match") == k.tag()
	if holds {
		k.set(string(body))
	}
	return holds
}

func (k *oneKey) watch(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	for event := "start"; ; event = "put" {
		k.mu.Lock()
		changed := k.changed
		k.mu.Unlock()
		fmt.Fprintf(w, "event: %s\nid: 1\ndata: {\"key\":\"k\"}\n\n", event)
		_ = http.NewResponseController(w).Flush() // the client may have left
		select {
		case <-changed:
		case <-r.Context().Done():
			return
		}
	}
}

// lives returns the TTL of the last write.
func (k *oneKey) lives() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.ttl
}

func newKey(t *testing.T) (*oneKey, *client.Client) {
	k := &oneKey{changed: make(chan struct{})}
	return k, newClient(t, serve(t, k.ServeHTTP))
}

func lock(t *testing.T, c *client.Client, ttl time.Duration) *client.Lock {
	t.Helper()
	l, err := c.Lock(t.Context(), "k", client.LockConfig{TTL: ttl})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func unlock(t *testing.T, l *client.Lock) {
	t.Helper()
	if err := l.Unlock(context.Background()); err != nil {
		t.Error(err)
	}
}

// A waiter acquires the lock as soon as it is released, not after the TTL, which is an hour here.
func TestLockPassesToAWaiterOnRelease(t *testing.T) {
	_, c := newKey(t)
	l := lock(t, c, time.Hour)
	token := l.Token()
	var waiting sync.WaitGroup
	for range 5 {
		waiting.Go(func() {
			next, err := c.Lock(t.Context(), "k", client.LockConfig{TTL: time.Hour})
			if err != nil {
				t.Error(err)
				return
			}
			if next.Token() <= token {
				t.Errorf("got token %d after %d", next.Token(), token)
			}
			token = next.Token() // the lock protects it
			unlock(t, next)
		})
	}
	unlock(t, l)
	waiting.Wait()
}

func TestLockIsHeldDespiteALostResponse(t *testing.T) {
	k, c := newKey(t)
	k.hangsUp = true
	l := lock(t, c, time.Hour)
	if want := fmt.Sprintf(`{"token":%d,"holder"`, l.Token()); !strings.HasPrefix(k.value, want) {
		t.Errorf("got %s, want %s", k.value, want)
	}
	k.hangsUp = true
	unlock(t, l)
	if want := fmt.Sprintf(`{"token":%d}`, l.Token()); strings.TrimSpace(k.value) != want {
		t.Errorf("got %s after it was given back, want %s", k.value, want)
	}
}

// A client that stops waiting must not acquire the lock through a write that was still in flight.
func TestLockIsNotAcquiredAfterCancellation(t *testing.T) {
	for name, before := range map[string]string{
		"no value":      "",
		"free":          `{"token":7}` + "\n",
		"a dead holder": `{"token":7,"awaited":true,"holder":{"id":"dead","ttl":"1ms"}}`,
	} {
		t.Run(name, func(t *testing.T) {
			keyOnAMachine(t, func(t *testing.T, k *oneKey, _ *machine, c *client.Client) {
				k.value, k.delays = before, true
				brief, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
				defer cancel()
				if _, err := c.Lock(brief, "k", client.LockConfig{TTL: time.Hour}); !errors.Is(err, context.DeadlineExceeded) {
					t.Fatalf("got %v", err)
				}
				k.mu.Lock()
				defer k.mu.Unlock()
				if k.late == nil || k.late() {
					t.Errorf("the lock is held by nobody: %s", k.value)
				}
			})
		})
	}
}

// Without waiters, the key expires after its holder has died. The key of a free lock does not
// expire.
func TestLockKeyExpiresWithoutWaiters(t *testing.T) {
	for ttl, want := range map[time.Duration]string{time.Second: "1m1s", time.Hour: "1h1m0s"} {
		k, c := newKey(t)
		l := lock(t, c, ttl)
		if got := k.lives(); got != want {
			t.Errorf("a lock for %v is written for %q, want %s", ttl, got, want)
		}
		unlock(t, l)
		if got := k.lives(); got != "" {
			t.Errorf("a free lock is written for %s", got)
		}
	}
}

// A dead holder keeps the lock for its TTL, and a live holder keeps it indefinitely.
func TestLockOfADeadHolderLastsForItsTTL(t *testing.T) {
	keyOnAMachine(t, func(t *testing.T, k *oneKey, _ *machine, c *client.Client) {
		k.change(`{"token":7,"holder":{"id":"dead","ttl":"1s"}}`)
		k.hangsUp = true // when it is told that somebody waits, as a node does that dies
		began := time.Now()
		time.AfterFunc(600*time.Millisecond, func() { k.again() }) // nodes may rewrite a value, which must not count as a renewal
		l := lock(t, c, time.Second)
		if took := time.Since(began); took < time.Second || l.Token() <= 7 {
			t.Errorf("got token %d after %v", l.Token(), took)
		}
		brief, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if _, err := c.Lock(brief, "k", client.LockConfig{}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a second holder: got %v", err)
		}
		unlock(t, l)
	})
}

// A holder learns that it has lost the lock before another client can acquire it.
func TestLockReportsItsLossBeforeItExpires(t *testing.T) {
	for name, lose := range map[string]func(*oneKey){
		"nobody answers": func(k *oneKey) { k.mu.Lock(); defer k.mu.Unlock(); k.silent = true },
		"deleted":        func(k *oneKey) { k.change("") },
		"written":        func(k *oneKey) { k.change("mine") },
	} {
		t.Run(name, func(t *testing.T) {
			keyOnAMachine(t, func(t *testing.T, k *oneKey, _ *machine, c *client.Client) {
				l := lock(t, c, 2*time.Second)
				lose(k)
				<-l.Lost()
				if now := time.Now(); !now.Before(l.Until()) {
					t.Errorf("it learned it %v late", now.Sub(l.Until()))
				}
				if err := l.Unlock(context.Background()); err == nil {
					t.Error("a lock that was lost is given back")
				}
			})
		})
	}
}

func TestLockDoesNotOverwriteOtherValues(t *testing.T) {
	k, c := newKey(t)
	for _, value := range []string{"mine", "17", "{}", `{"token":"x"}`, `{"token":7,"holder":{"id":"a","ttl":"soon"}}`} {
		k.change(value)
		if _, err := c.Lock(t.Context(), "k", client.LockConfig{}); !errors.Is(err, client.ErrNotLock) || k.value != value {
			t.Errorf("%s: got %v, and %s", value, err, k.value)
		}
	}
	if _, err := c.Lock(t.Context(), "k", client.LockConfig{TTL: time.Millisecond}); !errors.Is(err, client.ErrBadRequest) {
		t.Errorf("a time to live of a millisecond: got %v", err)
	}
	if _, err := newClient(t, refusing(t)).Lock(t.Context(), "k", client.LockConfig{}); !errors.Is(err, client.ErrUnreachable) {
		t.Errorf("without a server: got %v", err)
	}
}

func TestFencingTokenGrowsWhenTheStoredOneIsOutdatedOrAhead(t *testing.T) {
	keyOnAMachine(t, func(t *testing.T, k *oneKey, _ *machine, c *client.Client) {
		first := lock(t, c, time.Second)
		unlock(t, first)
		time.Sleep(time.Second)        // fake time
		k.change(`{"token":7}` + "\n") // as after a restore
		next := lock(t, c, time.Second)
		unlock(t, next)
		if next.Token() <= first.Token() {
			t.Errorf("got token %d after %d", next.Token(), first.Token())
		}
		ahead := time.Now().Add(time.Hour).UnixMicro()
		k.change(fmt.Sprintf(`{"token":%d}`+"\n", ahead))
		last := lock(t, c, time.Second)
		unlock(t, last)
		if last.Token() != ahead+1 {
			t.Errorf("got token %d after %d", last.Token(), ahead)
		}
	})
}
