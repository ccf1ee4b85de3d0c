package transport

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// watchDelay is how long a command blocks before the connection is watched. Most return sooner.
	watchDelay = 10 * time.Millisecond
	// maxBlockedInput is how much further input is read while a command blocks.
	maxBlockedInput = 4 << 10
)

// Block calls wait, and calls onClose if the client closes the connection meanwhile. It does not notice that
// behind a long pipeline. It may be called only at the start of a batch that continues an earlier one, whose
// request memory it releases.
func (c *Conn) Block(wait, onClose func()) {
	c.requests.ShrinkTo(c.in.Reserved())
	var isDone atomic.Bool
	var watching sync.WaitGroup
	watching.Add(1)
	timer := time.AfterFunc(watchDelay, func() {
		defer watching.Done()
		if c.awaitClose(&isDone) {
			onClose()
		}
	})
	wait()
	if !timer.Stop() {
		isDone.Store(true)
		c.wake()
		watching.Wait()
		c.setDeadline(time.Time{}) // the time spent blocking does not count against the client
	}
}

func (c *Conn) awaitClose(isDone *atomic.Bool) (isClosed bool) {
	var buffer [256]byte
	for len(c.readAhead.data) < maxBlockedInput {
		if c.raw.SetReadDeadline(time.Time{}) != nil {
			return true
		}
		if isDone.Load() {
			break
		}
		n, err := c.raw.Read(buffer[:])
		c.readAhead.data = append(c.readAhead.data, buffer[:n]...)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return true
		}
	}
	return false
}
