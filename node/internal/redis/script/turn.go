package script

import (
	"context"
	"errors"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/redis/internal/cputime"
	"github.com/protocol7/snakes/node/internal/redis/lua"
)

var errBusy = errors.New("the node is busy with other scripts")

// turn is one script's use of the engine's CPU slots and memory. It measures the CPU time that the script
// uses while it holds a slot. Only the goroutine of the script may use it.
type turn struct {
	engine    *Engine
	ctx       context.Context // of the script, which a turn does not outlive
	app       *backpressure.Application
	isHeld    bool
	stopwatch cputime.Stopwatch
	used      time.Duration // before the slot was last acquired

	reserved    int  // of the engine's shared memory
	hasOverflow bool // the script holds the overflow slot instead
}

// withMachine waits for a CPU slot and then calls f with a new machine. The slot is
// charged to the application that ctx carries.
func (e *Engine) withMachine(ctx context.Context, limit time.Duration, f func(*lua.Machine) error) error {
	t := &turn{engine: e, ctx: ctx, app: backpressure.ApplicationOf(ctx)}
	if !t.acquire() {
		return errBusy
	}
	defer t.free()
	defer t.freeMemory()
	limits := lua.Limits{Time: limit, Clock: t.clock, Memory: e.config.Memory, Reserve: t.reserve}
	return f(lua.NewMachine(ctx, e.globals, limits))
}

// withExclusiveMachine is withMachine for a script that may run for long. Other scripts must not wait for it, so it
// takes no slot and no shared memory.
func (e *Engine) withExclusiveMachine(ctx context.Context, limit time.Duration, f func(*lua.Machine) error) error {
	t := &turn{engine: e, ctx: ctx, stopwatch: cputime.Start()}
	defer t.stopwatch.Stop()
	return f(lua.NewMachine(ctx, e.globals, lua.Limits{Time: limit, Clock: t.clock, Memory: exclusiveMemory}))
}

// acquire waits for a slot, for at most maxQueueWait.
func (t *turn) acquire() bool {
	if t.engine.active.For(t.app).AcquireWithin(t.ctx, 1, maxQueueWait) != nil {
		return false
	}
	t.isHeld = true
	t.stopwatch = cputime.Start()
	return true
}

// release frees the slot for a script that will acquire it again.
func (t *turn) release() {
	t.used = t.clock()
	t.free()
}

func (t *turn) free() {
	if t.isHeld {
		t.isHeld = false
		t.stopwatch.Stop()
		t.engine.active.For(t.app).Release(1)
	}
}

// clock returns the CPU time of the script, which must hold a slot.
func (t *turn) clock() time.Duration {
	return t.used + t.engine.elapsed(t.stopwatch)
}
