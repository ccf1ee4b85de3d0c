package script

import (
	"context"
	"errors"
	"time"

	"github.com/protocol7/snakes/node/redis/internal/cputime"
	"github.com/protocol7/snakes/node/redis/lua"
)

var errBusy = errors.New("the node is busy with other scripts")

// turn is one script's use of the engine's CPU slots. It measures the CPU time that the script uses while
// it holds a slot. Only the goroutine of the script may use it.
type turn struct {
	engine    *Engine
	cancelled <-chan struct{}
	isHeld    bool
	stopwatch cputime.Stopwatch
	used      time.Duration // before the slot was last acquired
}

// withMachine waits for a CPU slot and then calls f with a new machine.
func (e *Engine) withMachine(ctx context.Context, f func(*lua.Machine, *turn) error) error {
	t := &turn{engine: e, cancelled: ctx.Done()}
	if !t.acquire() {
		return errBusy
	}
	defer t.free()
	limits := lua.Limits{Time: e.config.Time, Clock: t.clock, Memory: e.config.Memory}
	return f(lua.NewMachine(ctx, e.globals, limits), t)
}

// acquire waits for a slot, for at most maxQueueWait.
func (t *turn) acquire() bool {
	select {
	case t.engine.active <- struct{}{}:
	default:
		select {
		case t.engine.active <- struct{}{}:
		case <-time.After(maxQueueWait):
			return false
		case <-t.cancelled:
			return false
		}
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
		<-t.engine.active
	}
}

// clock returns the CPU time of the script, which must hold a slot.
func (t *turn) clock() time.Duration { return t.used + t.engine.elapsed(t.stopwatch) }
