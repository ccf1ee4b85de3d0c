package disk

import (
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
)

// coalescer lets concurrent callers share one run of a slow operation. It has no goroutine. One
// caller runs the operation on behalf of all callers that arrived before the run started.
type coalescer struct {
	running sync.Mutex // held during a run

	mu   sync.Mutex // guards next
	next *sharedRun // the run that has not begun yet; nil if no caller waits for one
}

// sharedRun is one run of the operation. Its fields are guarded by coalescer.running.
type sharedRun struct {
	done bool
	err  error
}

// run returns the error of a run of op that began after run was called. All callers must pass the
// same op. Runs do not overlap.
func (g *coalescer) run(op func() error) error {
	g.mu.Lock()
	if g.next == nil {
		g.next = new(sharedRun)
	}
	r := g.next
	g.mu.Unlock()

	g.running.Lock()
	defer g.running.Unlock()
	if !r.done {
		g.mu.Lock()
		g.next = nil // later callers need another run
		g.mu.Unlock()
		r.err = op()
		r.done = true
	}
	return r.err
}

// runAlone runs op exclusively, without sharing it.
func (g *coalescer) runAlone(op func() error) error {
	g.running.Lock()
	defer g.running.Unlock()
	return op()
}

// forEach calls do for every item, in up to limit goroutines, and waits for them. Each goroutine
// stops at its first error. forEach returns the first of these errors.
func forEach[T any](items []T, limit int, do func(T) error) error {
	var workers errgroup.Group
	for share := range slices.Chunk(items, max(1, (len(items)+limit-1)/limit)) {
		workers.Go(func() error {
			for _, item := range share {
				if err := do(item); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return workers.Wait()
}
