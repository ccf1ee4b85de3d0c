package backpressure

import "time"

// yieldInterval is the least time that a computation runs between two yields.
const yieldInterval = 100 * time.Microsecond

// NewYield returns a function that a long computation of a should call frequently, or nil if a is not
// paced. The function is not safe for concurrent use.
//
// The kernel may queue the thread of a quiet application's request behind the computation, where it
// would wait for a whole time slice of more than a millisecond. The function lets that thread run.
func (a *Application) NewYield() func() {
	if !a.IsPaced() {
		return nil
	}
	return limitYields(yieldThread)
}

// limitYields returns a function that calls yield unless it has done so recently. On a saturated
// machine, a yield takes long. The next one is then postponed by as much, so that yielding at most
// doubles the duration of a computation.
func limitYields(yield func()) func() {
	next := time.Now().Add(yieldInterval)
	return func() {
		started := time.Now()
		if started.Before(next) {
			return
		}
		yield()
		next = time.Now().Add(max(yieldInterval, time.Since(started)))
	}
}
