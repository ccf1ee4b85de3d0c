package backpressure

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/token"
)

func named(all *Applications, name string) *Application {
	return all.For(token.Grant{Role: token.Write, Name: name})
}

func TestTokensWithOneNameAreOneApplication(t *testing.T) {
	all := new(Applications)
	if all.For(token.Grant{Role: token.Read, Name: "a", Prefix: "1/"}) != named(all, "a") {
		t.Error("two tokens with one name are different applications")
	}
	if all.For(token.Grant{Role: token.Write, Prefix: "1/"}) == all.For(token.Grant{Role: token.Write, Prefix: "2/"}) {
		t.Error("two tokens without a name are one application")
	}
	if all.For(token.Grant{Role: token.Monitor, Name: "a"}) != nil {
		t.Error("a monitor token is an application")
	}
}

func TestAQuietApplicationIsAdmittedToAFullLimiter(t *testing.T) {
	for _, flooded := range []int64{800, 1 << 30} {
		synctest.Test(t, func(t *testing.T) {
			all := new(Applications)
			l := NewLimiter(800)
			flood := l.For(named(all, "flood"))
			if !flood.TryAcquire(flooded) {
				t.Fatal("one application cannot fill an idle limiter")
			}
			go func() { _ = flood.Acquire(t.Context(), 1) }()
			synctest.Wait()
			quiet := l.For(named(all, "quiet"))
			if !quiet.TryAcquire(100) || quiet.TryAcquire(1) {
				t.Error("the allowance is not an eighth of the limit")
			}
			if !l.For(named(all, "second")).TryAcquire(100) || l.For(named(all, "third")).TryAcquire(1) {
				t.Error("the allowances do not add up to a quarter of the limit")
			}
		})
	}
}

func TestBusyApplicationsGetEqualShares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := new(Applications)
		l := NewRequestLimiter(32, 0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var served [2]atomic.Int64
		var clients sync.WaitGroup
		for i, count := range []int{400, 40} {
			share := l.For(named(all, fmt.Sprint(i)))
			for range count {
				clients.Go(func() {
					for ctx.Err() == nil && share.Acquire(ctx, 0) == nil {
						time.Sleep(10 * time.Millisecond)
						share.Release(0)
						served[i].Add(1)
					}
				})
			}
		}
		clients.Wait()
		if many, few := served[0].Load(), served[1].Load(); many > few*5/4 || few > many*5/4 {
			t.Errorf("served %d requests for 400 clients and %d for 40, want about the same", many, few)
		}
	})
}

func TestARequestNeverWaitsForItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewLimiter(80).For(nil)
		if err := errors.Join(s.Acquire(t.Context(), 40), s.Acquire(t.Context(), 40)); err != nil {
			t.Fatal(err)
		}
		if err := s.Extend(t.Context(), 40, 100); !errors.Is(err, errkind.ErrOverloaded) {
			t.Errorf("next to another large request: got %v, want overloaded", err)
		}
		go func() { _ = s.Acquire(t.Context(), 80) }() // waits for the request that extends
		time.AfterFunc(time.Millisecond, func() { s.Release(40) })
		synctest.Wait()
		if err := s.Extend(t.Context(), 40, 100); err != nil {
			t.Errorf("after the other request has finished: %v", err)
		}
	})
}

func TestLimiterIsEmptyAfterRandomRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := new(Applications)
		l := NewLimiter(100)
		apps := []*Application{nil, named(all, "a"), named(all, "b"), named(all, "c")}
		var clients sync.WaitGroup
		for client := range uint64(1000) {
			clients.Go(func() {
				random := rand.New(rand.NewPCG(client, 0))
				time.Sleep(time.Duration(random.IntN(20_000)) * time.Millisecond)
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(random.IntN(3000))*time.Millisecond)
				defer cancel()
				s := l.For(apps[random.IntN(len(apps))])
				holds := int64(0)
				for range 1 + random.IntN(3) {
					if n := 1 + random.Int64N(1<<random.IntN(8)); s.Extend(ctx, holds, n) == nil {
						holds += n
						time.Sleep(time.Duration(random.IntN(100)) * time.Millisecond)
					}
				}
				s.Release(holds)
			})
		}
		clients.Wait()
		if l.used != 0 || len(l.held) != 0 || l.hasWaiters() {
			t.Errorf("%d is in use, %d applications hold some, waiters: %t", l.used, len(l.held), l.hasWaiters())
		}
	})
}
