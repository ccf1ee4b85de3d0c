package transport

import (
	"runtime"
	"sync"
)

// feederBatch is the number of connections that a worker of a Feeder takes at a time.
const feederBatch = 64

// Feeder sends messages on behalf of idle connections. Waking the goroutine of each connection
// would cost a large fan-out half as much again, because each goroutine must also read from its
// socket before it can wait again.
//
// The zero value is ready for use, and is safe for concurrent use. Its goroutines never wait for a
// client, and run only while connections are queued.
type Feeder struct {
	mu      sync.Mutex // guards the fields below
	queue   []*Conn
	workers int
}

// Feed is like c.WakeFeed, but tries c.FeedFew first.
func (f *Feeder) Feed(c *Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.queue = append(f.queue, c)
	if len(f.queue) == f.workers*feederBatch+1 && f.workers < runtime.GOMAXPROCS(0) {
		f.workers++
		go f.work()
	}
}

func (f *Feeder) work() {
	for batch := f.take(); len(batch) > 0; batch = f.take() {
		for _, c := range batch {
			if !c.feedIfIdle() {
				c.WakeFeed()
			}
		}
	}
}

// take returns the next connections. If there are none, the worker must exit.
func (f *Feeder) take() []*Conn {
	f.mu.Lock()
	defer f.mu.Unlock()
	batch := f.queue[:min(len(f.queue), feederBatch)]
	f.queue = f.queue[len(batch):]
	if len(batch) == 0 {
		f.queue = nil
		f.workers--
	}
	return batch
}

// feedIfIdle sends the messages of FeedFew without blocking. It returns false if it has left
// anything for the serving goroutine to do.
func (c *Conn) feedIfIdle() (isDone bool) {
	if !c.turn.TryLock() {
		return false
	}
	defer c.turn.Unlock()
	if !c.raw.SetWorking() {
		c.closing = true // evicted
	}
	defer c.raw.SetWaiting()
	if c.closing || len(c.out) > 0 || !c.FeedFew() {
		return false
	}
	c.out = c.out[:copy(c.out, c.out[c.raw.TryWrite(c.out):])]
	if len(c.out) > 0 {
		return false
	}
	c.releaseReplies()
	return true
}

// yieldTurn lets a Feeder use the connection until the serving goroutine calls takeTurn.
func (c *Conn) yieldTurn() {
	c.hasTurn = false
	c.turn.Unlock()
}

// takeTurn gives the serving goroutine exclusive use of the connection, unless it has that already.
func (c *Conn) takeTurn() {
	if !c.hasTurn {
		c.turn.Lock()
		c.hasTurn = true
	}
}
