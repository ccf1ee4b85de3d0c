package script

import "errors"

// smallScript is the memory that a script may use without a reservation. Most scripts need less, so
// they never wait for memory. It is also the step in which reservations grow.
const smallScript = 32 << 10

var errNoMemory = errors.New("the node has no memory for more scripts")

// reserve implements lua.Limits.Reserve. The script must hold a CPU slot, and loses it on an error.
//
// Scripts that waited for each other's part of the shared memory would deadlock. A script that does
// not fit therefore waits for the overflow slot, whose holder never waits for memory again.
func (t *turn) reserve(total int) (granted int, err error) {
	if !t.hasOverflow && !t.tryReserve(total) {
		if err := t.awaitOverflow(total); err != nil {
			return 0, err
		}
	}
	if t.hasOverflow {
		return t.engine.config.Memory, nil
	}
	return smallScript + t.reserved, nil
}

// tryReserve extends the script's part of the shared memory to cover total, if there is enough.
func (t *turn) tryReserve(total int) bool {
	if total <= smallScript+t.reserved {
		return true
	}
	more := int64(total - t.reserved)
	if t.engine.reserved.Add(more) > t.engine.config.SharedMemory {
		t.engine.reserved.Add(-more)
		return false
	}
	t.reserved = total
	return true
}

// awaitOverflow waits for the overflow slot, and leaves the CPU slot to other scripts meanwhile. All
// applications share one queue, because an allowance would admit further large scripts.
func (t *turn) awaitOverflow(total int) error {
	t.release()
	if t.engine.overflow.For(nil).AcquireWithin(t.ctx, 1, maxQueueWait) != nil {
		return errNoMemory
	}
	if t.tryReserve(total) { // other scripts have finished
		t.engine.overflow.Release(1)
	} else {
		t.freeMemory()
		t.hasOverflow = true
	}
	if !t.acquire() {
		return errBusy
	}
	return nil
}

func (t *turn) freeMemory() {
	if t.reserved > 0 {
		t.engine.reserved.Add(-int64(t.reserved))
		t.reserved = 0
	}
	if t.hasOverflow {
		t.engine.overflow.Release(1)
		t.hasOverflow = false
	}
}
