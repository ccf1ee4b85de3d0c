package script

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

func TestScriptsThatOutgrowTheSharedMemoryRunOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := New(Config{Time: time.Minute, SharedMemory: 1 << 20})
		const source = `redis.call('dbsize')
			local t = {}
			for i = 1, 20 do t[i] = ('x'):rep(1e5) end
			return redis.call('keys', '*')`
		var large atomic.Int64
		execute := func(cmd *command.Command, _ [][]byte) (resp.Reply, error) {
			if cmd.Name != "keys" {
				return resp.OK, nil
			}
			defer large.Add(-1)
			if large.Add(1) > 1 {
				t.Error("two large scripts are in memory")
			}
			time.Sleep(10 * time.Millisecond)
			return resp.OK, nil
		}
		var running sync.WaitGroup
		for range 20 {
			running.Go(func() {
				call, _ := e.Parse(t.Context(), [][]byte{[]byte("eval"), []byte(source), []byte("0")}, new(Misses))
				if reply, err := call.Run(t.Context(), 0, false, execute); string(reply.Text) != "OK" || err != nil {
					t.Errorf("got %s, %v", reply.Text, err)
				}
			})
		}
		running.Wait()
		if e.reserved.Load() != 0 || e.overflow.Used() != 0 || e.active.Used() != 0 {
			t.Error("memory or a slot is still held")
		}
	})
}

func TestScriptCachesFitInTheirBudget(t *testing.T) {
	e := New(Config{CacheBytes: 1 << 20})
	if total := e.loaded.maxBytes + e.evaluated.maxBytes + e.compiled.maxBytes; total > 1<<20 {
		t.Errorf("the caches may hold %d bytes", total)
	}
}
