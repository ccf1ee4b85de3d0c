package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// withLockRoutes runs test in fake time, with the servers a and b. They share a key, and pass requests
// for the lock routes to serve.
func withLockRoutes(t *testing.T, serve func(*oneKey, http.ResponseWriter, *http.Request), test func(*testing.T, *oneKey, *client.Client)) {
	synctest.Test(t, func(t *testing.T) {
		k := &oneKey{changed: make(chan struct{})}
		m := &machine{handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Snakes-Node", r.Host)
			if strings.HasPrefix(r.URL.Path, "/-/locks/") {
				serve(k, w, r)
			} else {
				k.ServeHTTP(w, r)
			}
		})}
		m.start()
		defer m.stop()
		c := machines{"a:80": m, "b:80": m}.client(t, "http://a", "http://b")
		defer c.Close()
		test(t, k, c)
	})
}

func sendGrant(w http.ResponseWriter, r *http.Request, validFor int) {
	if r.Method == http.MethodDelete {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	fmt.Fprintf(w, `{"holder":%q,"token":8,"valid_for":%d}`, r.FormValue("holder"), validFor)
}

// sendHeartbeats sends one heartbeat per second for a holder with a TTL of 8 s.
func sendHeartbeats(w http.ResponseWriter, r *http.Request, count int) {
	w.Header().Set("Content-Type", "text/event-stream")
	for range count {
		fmt.Fprint(w, "event: waiting\ndata: {\"id\":\"other\",\"ttl\":\"8s\"}\n\n")
		_ = http.NewResponseController(w).Flush() // the client may have left
		select {
		case <-time.After(time.Second):
		case <-r.Context().Done():
		}
	}
}

func TestLockLeavesAFrozenNodeAndKeepsItsPlace(t *testing.T) {
	for heartbeats, want := range map[int]time.Duration{0: 500 * time.Millisecond, 1: 4550 * time.Millisecond} {
		withLockRoutes(t, func(_ *oneKey, w http.ResponseWriter, r *http.Request) {
			if r.Host == "a" {
				sendHeartbeats(w, r, heartbeats)
				<-r.Context().Done()
				return
			}
			if got := r.FormValue("waited"); r.Method == http.MethodPost && heartbeats > 0 && got != want.String() {
				t.Errorf("got waited=%s, want %v", got, want)
			}
			sendGrant(w, r, 15)
		}, func(t *testing.T, k *oneKey, c *client.Client) {
			k.refuses("quorum") // the client must not need the key
			began := time.Now()
			l := lock(t, c, 0)
			if took := time.Since(began); took != want {
				t.Errorf("got the lock after %v, want %v", took, want)
			}
			time.Sleep(time.Minute)
			unlock(t, l)
		})
	}
}

func TestLockCountsItsTimeFromTheRequest(t *testing.T) {
	for validFor, want := range map[int]time.Duration{114: 14 * time.Second, 101: 15 * time.Second} { // the second is renewed
		withLockRoutes(t, func(_ *oneKey, w http.ResponseWriter, r *http.Request) {
			if r.FormValue("waited") != "0s" {
				sendGrant(w, r, 15)
				return
			}
			sendHeartbeats(w, r, 100)
			fmt.Fprint(w, "event: granted\ndata: ")
			sendGrant(w, r, validFor)
			fmt.Fprint(w, "\n\n")
		}, func(t *testing.T, _ *oneKey, c *client.Client) {
			l := lock(t, c, 0)
			if left := time.Until(l.Until()); left != want {
				t.Errorf("got the lock for %v, want %v", left, want)
			}
			unlock(t, l)
		})
	}
}

func TestDeadHolderIsReplacedAlthoughNodesKeepFailing(t *testing.T) {
	withLockRoutes(t, func(_ *oneKey, w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			sendHeartbeats(w, r, 3)
		} else {
			sendGrant(w, r, 15)
		}
	}, func(t *testing.T, k *oneKey, c *client.Client) {
		k.change(`{"token":7,"holder":{"id":"other","ttl":"8s"}}`)
		began := time.Now()
		unlock(t, lock(t, c, 0))
		if took := time.Since(began); took < 8*time.Second || took > 9*time.Second {
			t.Errorf("got the lock after %v, want 8s", took)
		}
	})
}

// Server a grants the lock and hangs up. The fallback must raise the count, so that a does not undo the grant.
func TestLockFallsBackAndKeepsALostGrant(t *testing.T) {
	for _, status := range []int{200, 302, 401, 403, 404, 405, 501} {
		withLockRoutes(t, func(k *oneKey, w http.ResponseWriter, r *http.Request) {
			if r.Host == "a" {
				k.change(fmt.Sprintf(`{"token":8,"holder":{"id":%q,"ttl":"15s","renewals":41}}`, r.FormValue("holder")))
				panic(http.ErrAbortHandler)
			}
			w.Header().Del("Snakes-Node")
			w.WriteHeader(status)
		}, func(t *testing.T, k *oneKey, c *client.Client) {
			l := lock(t, c, 0)
			if l.Token() != 8 || !strings.Contains(k.value, `"renewals":42`) {
				t.Errorf("after status %d: got token %d and the value %s", status, l.Token(), k.value)
			}
			unlock(t, l)
		})
	}
}

func TestCancelledWaiterReleasesAPossibleGrant(t *testing.T) {
	var releases atomic.Int32
	withLockRoutes(t, func(_ *oneKey, w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			sendHeartbeats(w, r, 100)
		} else {
			releases.Add(1)
			answerProblem(w, http.StatusConflict, "lock-lost")
		}
	}, func(t *testing.T, k *oneKey, c *client.Client) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		reports := 0
		_, err := c.Lock(ctx, "k", client.LockConfig{Waits: func(string) { reports++ }})
		if !errors.Is(err, client.ErrLockHeld) || reports != 1 || releases.Load() != 1 || k.version != 0 {
			t.Errorf("got %v after %d reports, %d releases and %d writes", err, reports, releases.Load(), k.version)
		}
	})
}

func TestLockIsRenewedAlthoughItsNodeIsFrozen(t *testing.T) {
	for _, ttl := range []int{2, 15} {
		withLockRoutes(t, func(_ *oneKey, w http.ResponseWriter, r *http.Request) {
			if r.Host == "a" && r.Method != http.MethodPost {
				<-r.Context().Done()
			}
			sendGrant(w, r, ttl)
		}, func(t *testing.T, _ *oneKey, c *client.Client) {
			l := lock(t, c, time.Duration(ttl)*time.Second)
			time.Sleep(time.Minute)
			unlock(t, l)
		})
	}
}
