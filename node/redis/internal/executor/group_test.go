package executor

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/internal/backpressure"
	"github.com/protocol7/snakes/node/internal/collection"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/admission"
	"github.com/protocol7/snakes/node/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// slowList is a coordinator for one large list. It has no space for the element "huge".
type slowList struct {
	Coordinator
	config Config

	mu       sync.Mutex // guards the fields below
	record   replication.Record
	contexts []context.Context // of the updates
}

func newSlowList() *slowList {
	l := &slowList{record: replication.Record{
		Value: []byte(`["` + strings.Repeat("x", 3000) + `"]`), ContentType: collection.List.ContentType(),
		Version: version.Version{Dot: version.Dot{Origin: 1, Counter: 1}},
	}}
	l.config = Config{
		Coordinator: l, Cache: &Cache{Limit: 1 << 20}, Groups: new(Groups),
		Decoding: admission.Limit{Share: backpressure.NewLimiter(1 << 20).For(nil)},
		Clock: command.Clock{
			Now:    func() (time.Time, bool) { return time.Now(), true },
			ToWall: func(ms int64) int64 { return ms },
		},
	}
	return l
}

func (l *slowList) Update(ctx context.Context, u access.Update) (replication.Receipt, error) {
	time.Sleep(10 * time.Millisecond)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.contexts = append(l.contexts, ctx)
	u.Change(l.record) // an attempt that is discarded
	next, write := u.Change(l.record)
	switch {
	case !write:
		return replication.Receipt{}, new(replication.ConditionError)
	case bytes.Contains(next.Value, []byte("huge")):
		return replication.Receipt{}, errkind.ErrQuota
	}
	l.record.Value = next.Value
	return replication.Receipt{}, nil
}

// push appends an element on a new connection. For "unanswerable", there is no memory for the reply.
func (l *slowList) push(ctx context.Context, element string) (reply resp.Reply) {
	args := bytes.Fields([]byte("rpush k " + element))
	rpush, _ := command.Find(args[0])
	e := &Executor{Config: &l.config, Pipeline: pipeline.New(nil, 0)}
	if element == "unanswerable" {
		_ = e.Pipeline.Replies.Charge(e.Pipeline.Replies.Available()) // it fits exactly
	}
	steps := []Step{{Apply: rpush.Apply, Args: args, Reply: &reply}}
	e.update(ctx, &task{key: "k", writes: true, decodes: true, size: 3000, steps: steps})
	return reply
}

func TestConcurrentUpdatesOfACollectionShareOneUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSlowList()
		var lengths sync.Map
		var clients sync.WaitGroup
		for range 20 {
			clients.Go(func() {
				for range 10 {
					lengths.Store(l.push(t.Context(), "a").Integer, true)
				}
			})
		}
		clients.Wait()
		for want := int64(2); want <= 201; want++ {
			if _, found := lengths.Load(want); !found {
				t.Fatalf("no push returned the length %d", want)
			}
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if len(l.contexts) > 11 || len(l.config.Groups.latest) > 0 {
			t.Errorf("got %d updates and %d leftover groups, want 11 and 0", len(l.contexts), len(l.config.Groups.latest))
		}
	})
}

func TestAFailingTaskDoesNotAffectItsGroup(t *testing.T) {
	for _, bad := range []string{"huge", "unanswerable"} {
		synctest.Test(t, func(t *testing.T) {
			l := newSlowList()
			var clients sync.WaitGroup
			for _, element := range []string{"a", "a", bad, "a"} {
				clients.Go(func() {
					if reply := l.push(t.Context(), element); (reply.Kind == resp.Error) != (element == bad) {
						t.Errorf("pushing %s next to %s: %q", element, bad, reply.Text)
					}
				})
				synctest.Wait()
			}
			clients.Wait()
			if got := string(l.record.Value[3003:]); got != `,"a","a","a"]` {
				t.Errorf("the list ends in %s", got)
			}
		})
	}
}

func TestAGroupHasTheEarliestDeadlineOfItsTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSlowList()
		early, _ := replication.StartRequest(t.Context(), nil)
		time.Sleep(time.Second)
		late, _ := replication.StartRequest(t.Context(), nil)
		var clients sync.WaitGroup
		for _, ctx := range []context.Context{late, late, early, late} {
			clients.Go(func() { l.push(ctx, "a") })
			synctest.Wait()
		}
		clients.Wait()
		if len(l.contexts) != 2 || l.contexts[1] != early {
			t.Errorf("got %d updates, want two, of which the second has the early deadline", len(l.contexts))
		}
	})
}

func TestTheCacheKeepsRecentVersionsWithinItsLimit(t *testing.T) {
	l := newSlowList()
	l.push(t.Context(), "a")
	cache := l.config.Cache
	entry := l.config.entryOf(l.record, command.Instant{})
	decoded := cache.reuse("k", &entry)
	if decoded == nil {
		t.Fatal("the result of a write is not cached")
	}
	for i := range 1000 {
		cache.put(fmt.Sprint(i), decoded)
		if cache.reuse("k", &entry) == nil || int64(len(cache.byKey))*decoded.Size() > cache.Limit {
			t.Fatalf("the cache holds %d keys; it is too large or lacks the one in use", len(cache.byKey))
		}
	}
}
