package reloader

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/protocol7/snakes/node/client"
)

const (
	// quietTime is the pause that ends a burst of changes.
	quietTime = 200 * time.Millisecond
	// maxBurst ends a burst that has no such pause. It leaves a quarter of a second for the read.
	maxBurst = 750 * time.Millisecond
	// The delay after a failure doubles from minBackoff to maxBackoff.
	minBackoff = time.Second
	maxBackoff = 30 * time.Second
)

// errLimitReached stops the watch after Loop.Limit runs.
var errLimitReached = errors.New("the last run has succeeded")

// Loop runs a command after each burst of changes. It may run once.
type Loop struct {
	// Watch yields the current state and then the changes, with events of type Complete.
	Watch func(context.Context) iter.Seq2[client.Event, error]
	// Read is [Mirror.Read].
	Read func(context.Context, map[string]client.Event) (Snapshot, error)
	// Execute runs the command, and stops it when the context is done. After a failure, the loop retries the
	// command. After any other error, it returns.
	Execute func(ctx context.Context, input []byte) (failure, err error)
	// Report prints a problem. It may be called concurrently with itself and the functions above.
	Report func(problem string)
	// Limit is the number of successful runs after which Run returns. Zero means no limit.
	Limit int

	changes changes
	// input is the digest of the last run, or nil before the first.
	input                   *[sha256.Size]byte
	runs                    int
	readBackoff, runBackoff backoff
}

// Run returns when ctx is done, the watch fails, the command cannot be started, or Limit is reached.
func (l *Loop) Run(ctx context.Context) error {
	l.changes = changes{wake: make(chan struct{}, 1), events: make(map[string]client.Event)}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		for e, err := range l.Watch(ctx) {
			if err != nil {
				return err
			}
			if e.Type == client.Outage {
				l.Report("waiting for changes: " + e.Reason)
			} else {
				l.changes.add(e)
			}
		}
		return nil
	})
	group.Go(func() (err error) {
		for err == nil {
			if err = l.changes.await(ctx, l.nextRetry()); err == nil {
				err = l.reload(ctx)
			}
		}
		return err
	})
	if err := group.Wait(); !errors.Is(err, errLimitReached) {
		return err
	}
	return nil
}

// nextRetry returns when to read even without a change, or zero.
func (l *Loop) nextRetry() time.Time {
	if l.readBackoff.until.IsZero() {
		return l.runBackoff.until
	}
	return l.readBackoff.until
}

// reload reads the keys, and runs the command if that is due.
func (l *Loop) reload(ctx context.Context) error {
	events, resets := l.changes.take()
	snapshot, err := l.Read(ctx, events)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		l.changes.putBack(resets, slices.Collect(maps.Values(events)))
		if !l.readBackoff.isWaiting() { // changes also cause reads, but must not flood the log
			l.Report(fmt.Sprintf("the command does not run, because the keys cannot be read; retrying in %v: %v",
				l.readBackoff.extend(), err))
		}
		return nil
	}
	if len(snapshot.Unseen) > 0 {
		l.readBackoff.extend()
	} else {
		l.readBackoff = backoff{}
	}
	if wasReset := l.changes.putBack(resets, snapshot.Unseen); wasReset {
		return nil
	}
	isSame := l.input != nil && *l.input == snapshot.Digest
	if isSame && (l.runBackoff.until.IsZero() || l.runBackoff.isWaiting()) {
		return nil
	}
	return l.execute(ctx, snapshot)
}

func (l *Loop) execute(ctx context.Context, snapshot Snapshot) error {
	input, err := snapshot.Encode()
	if err != nil {
		return err
	}
	l.input = &snapshot.Digest
	failure, err := l.Execute(ctx, input)
	switch {
	case err != nil || ctx.Err() != nil:
		return cmp.Or(err, ctx.Err())
	case failure != nil:
		l.Report(fmt.Sprintf("%v; retrying in %v", failure, l.runBackoff.extend()))
		return nil
	}
	l.runBackoff = backoff{}
	if l.runs++; l.runs == l.Limit {
		return errLimitReached
	}
	return nil
}

// backoff is the time of the next retry. The zero value means that there has been no failure.
type backoff struct {
	delay time.Duration
	until time.Time
}

func (b *backoff) isWaiting() bool { return time.Now().Before(b.until) }

// extend records a failure, and returns the delay.
func (b *backoff) extend() time.Duration {
	b.delay = min(max(2*b.delay, minBackoff), maxBackoff)
	b.until = time.Now().Add(b.delay)
	return b.delay
}

// changes collects the events of the watch while the loop reads or runs the command.
type changes struct {
	wake chan struct{} // receives a value after an event

	mu          sync.Mutex              // guards the fields below
	events      map[string]client.Event // the latest of each key that no read has reflected
	first, last time.Time               // of the current burst; zero if there is none
	isComplete  bool                    // false at the start, and from a reset to the end of its state
	resets      int
}

func (c *changes) add(e client.Event) {
	c.mu.Lock()
	switch e.Type {
	case client.Reset:
		clear(c.events) // their writes may be lost
		c.isComplete = false
		c.resets++
	case client.Complete:
		c.isComplete = true
	case client.Put, client.Deleted:
		if _, found := c.events[e.Key]; found || len(c.events) < 2*MaxKeys { // enough to replace all keys
			c.events[e.Key] = client.Event{Type: e.Type, Key: e.Key, ETag: e.ETag}
		}
	}
	c.last = time.Now()
	if c.first.IsZero() {
		c.first = c.last
	}
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// await waits until the watch is complete, and either a burst has ended or retry has passed.
func (c *changes) await(ctx context.Context, retry time.Time) error {
	for {
		var isDue <-chan time.Time
		if due := c.due(retry); !due.IsZero() {
			if !time.Now().Before(due) {
				return ctx.Err()
			}
			isDue = time.After(time.Until(due))
		}
		select {
		case <-isDue:
		case <-c.wake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// due returns the time of the next read, or zero if it depends on further events.
func (c *changes) due(retry time.Time) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !c.isComplete:
		return time.Time{}
	case c.first.IsZero():
		return retry
	}
	return c.first.Add(min(c.last.Sub(c.first)+quietTime, maxBurst))
}

// take ends the burst. It returns its events, and the number of resets for putBack.
func (c *changes) take() (events map[string]client.Event, resets int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	events = c.events
	c.events = make(map[string]client.Event)
	c.first = time.Time{}
	return events, c.resets
}

// putBack keeps events for the next read, unless their keys have newer ones or the watch has been reset since take.
func (c *changes) putBack(resets int, events []client.Event) (wasReset bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if resets != c.resets || !c.isComplete {
		return true
	}
	for _, e := range events {
		if _, found := c.events[e.Key]; !found && len(c.events) < 2*MaxKeys {
			c.events[e.Key] = e
		}
	}
	return false
}
