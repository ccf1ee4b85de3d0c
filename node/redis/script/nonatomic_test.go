package script

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/cputime"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/node/redis/valkeytest"
)

// runNonAtomic runs a script that needs several keys. Its first key is missing.
func runNonAtomic(t *testing.T, e *Engine, source string, execute Execute) string {
	call, reply := e.Parse(context.Background(), [][]byte{[]byte("eval"), []byte(source), []byte("0")}, new(Misses))
	if call == nil {
		return valkeytest.Show(reply)
	}
	call.Rejection = ""
	reply, isDone := call.Bind(t.Context(), testMaxValue, time.Now())
	if !isDone && !call.IsSuspended() {
		reply = call.Run(t.Context(), &command.Entry{}, time.Now())
	}
	if call.IsSuspended() {
		reply = call.RunNonAtomic(t.Context(), testMaxValue, execute)
	}
	return valkeytest.Show(reply)
}

func replyOK(*command.Command, [][]byte) (resp.Reply, bool) { return resp.OK, false }

func TestWaitingScriptHoldsNoCPUSlot(t *testing.T) {
	e := New(Config{})
	got := runNonAtomic(t, e, "return redis.call('del', 'a', 'b')", func(*command.Command, [][]byte) (resp.Reply, bool) {
		return resp.Number(e.active.Used()), false
	})
	if got != "(integer) 0" || e.active.Used() != 0 {
		t.Errorf("got %s slots in use during the command and %d afterwards, want none", got, e.active.Used())
	}
}

func TestNonAtomicScriptsEndAtTheirLimits(t *testing.T) {
	const endless = "while true do pcall(redis.call, 'dbsize') end"
	for _, row := range []struct {
		source, want string
		latency      time.Duration
		calls        int
	}{
		{endless, "limit of 100000 calls", 0, maxCalls},
		{endless, "time limit of 1m0s", 7 * time.Second, 9},
		{"redis.call('dbsize') while true do end", "CPU time limit", 0, 1},
		{"while true do redis.call('dbsize') local s = ('x'):rep(2e7) end", "memory limit", 0, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := New(Config{Time: time.Second})
			calls := 0
			got := runNonAtomic(t, e, row.source, func(*command.Command, [][]byte) (resp.Reply, bool) {
				calls++
				time.Sleep(row.latency)
				return resp.Number(0), false
			})
			if !strings.Contains(got, row.want) || !strings.HasSuffix(got, notRolledBack) || calls != row.calls {
				t.Errorf("%s: got %s after %d calls, want %s after %d", row.source, got, calls, row.want, row.calls)
			}
			if e.active.Used() != 0 || e.reserved.Load() != 0 {
				t.Errorf("%s: holds %d slots and %d bytes", row.source, e.active.Used(), e.reserved.Load())
			}
		})
	}
}

func TestCPULimitAppliesBetweenTwoCalls(t *testing.T) {
	source := `for i = 1, 20 do
		redis.call('dbsize')
		local start = os.clock()
		while os.clock() - start < 0.02 do end
	end
	return os.clock() >= 0.39`
	if got := runNonAtomic(t, New(Config{Time: 300 * time.Millisecond}), source, replyOK); got != "(integer) 1" {
		t.Errorf("got %s, want 1", got)
	}
}

func TestWaitingScriptsShareAMemoryLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := New(Config{Time: time.Minute})
		const source = "redis.call('dbsize') local s = ('x'):rep(4e7) return redis.call('keys', '*')"
		resume := make(chan struct{})
		var running sync.WaitGroup
		for range defaultSharedMemory/40_000_000 + 1 {
			running.Go(func() {
				got := runNonAtomic(t, e, source, func(cmd *command.Command, _ [][]byte) (resp.Reply, bool) {
					if cmd.Name == "keys" {
						<-resume
					}
					return resp.OK, false
				})
				if got != "OK" {
					t.Errorf("within the limit: got %s", got)
				}
			})
		}
		synctest.Wait()
		if got := runNonAtomic(t, e, source, replyOK); !strings.Contains(got, errNoMemory.Error()) {
			t.Errorf("above the limit: got %s", got)
		}
		close(resume)
		running.Wait()
	})
}

func TestScriptThatCannotBeResumedStops(t *testing.T) {
	source := "redis.call('set', 'a', os.clock()) redis.call('set', 'b', 1)"
	e := New(Config{})
	var clock time.Duration
	e.elapsed = func(cputime.Stopwatch) time.Duration {
		clock += time.Microsecond
		return clock
	}
	if got := runNonAtomic(t, e, source, replyOK); !strings.Contains(got, errDiverged.Error()) {
		t.Errorf("got %s, want an error", got)
	}
}
