package cputime

import (
	"runtime"
	"time"
)

// Stopwatch measures the CPU time of the goroutine that started it. Only that goroutine may call its
// methods. Stopwatches may be nested.
type Stopwatch struct{ start time.Duration }

// Start starts a Stopwatch. The caller must call Stop.
func Start() Stopwatch {
	runtime.LockOSThread()
	return Stopwatch{start: threadTime()}
}

// Elapsed returns the CPU time that the goroutine has used since Start. It makes one system call.
func (s Stopwatch) Elapsed() time.Duration { return threadTime() - s.start }

// Stop releases the goroutine from its thread.
func (Stopwatch) Stop() { runtime.UnlockOSThread() }
