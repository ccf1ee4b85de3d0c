package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"os/exec"
	"slices"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/job"
	"github.com/protocol7/snakes/node/client"
)

// maxQueuedKeys limits the number of keys that wait for their command, because their values are
// held in memory. At the limit, the reactor stops reading events, which applies backpressure to the
// server.
const maxQueuedKeys = 100

// reactor runs a command for each change to the watched keys. At most one command runs per key, and
// changes that arrive in the meantime are coalesced to the newest.
type reactor struct {
	*watcher // changesOnly is cleared once the initial state is complete
	command  []string
	job      *job.Job

	keys  map[string]*keyState // always contains the key of a single-key watch
	queue []string             // keys that wait for their command, in order
	// A reset invalidates earlier events, and is followed by the current state of all existing
	// keys.
	wasReset         bool
	notSeenSince     map[string]bool // known keys that have had no event since the last reset
	running, started int             // numbers of commands
	results          chan commandResult
}

// keyState is what the reactor knows about a key.
type keyState struct {
	latest  client.Event  // without the value
	next    *client.Event // the pending event, or nil
	running bool          // whether the key's command is running
}

// commandResult reports that a command has finished. err is set only if its failure could not be printed.
type commandResult struct {
	key string
	err error
}

func newReactor(w *watcher, command []string) *reactor {
	r := &reactor{watcher: w, command: command, keys: make(map[string]*keyState), results: make(chan commandResult)}
	if w.key != "" {
		r.keys[w.key] = new(keyState)
	}
	return r
}

// runCommands runs commands until the watch stops, and then terminates any that are still running.
func (r *reactor) runCommands(ctx context.Context, c *client.Client, what client.Watch) error {
	what.Values = true
	what.Complete = true
	what.Outages = true
	r.job = r.newCommandJob()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	events := make(chan client.Event)
	end := make(chan error, 1)
	go func() { end <- r.forwardEvents(ctx, c.Watch(ctx, what), events) }()
	err := r.handleEvents(ctx, events, end)
	stop()
	if r.running > 0 {
		defer r.job.Terminate(job.GraceTime).Stop()
	}
	for ; r.running > 0; r.running-- {
		<-r.results
	}
	return err
}

// handleEvents dispatches events until --limit is reached, a command cannot be started, or the
// watch stops.
func (r *reactor) handleEvents(ctx context.Context, events <-chan client.Event, end <-chan error) error {
	for {
		for r.running < r.parallel && len(r.queue) > 0 && (r.limit == 0 || r.started < r.limit) {
			if err := r.startNext(ctx); err != nil {
				return err
			}
		}
		if r.limit > 0 && r.started == r.limit && r.running == 0 {
			return nil
		}
		accepted := events
		if len(r.queue) >= maxQueuedKeys {
			accepted = nil
		}
		select {
		case e := <-accepted:
			r.handleEvent(e)
		case result := <-r.results:
			r.running--
			if result.err != nil {
				return result.err
			}
			r.handleResult(result.key)
		case err := <-end:
			return err
		}
	}
}

// forwardEvents sends the events of a watch to events, except for outages, which it prints. It
// returns the watch's final error.
func (r *reactor) forwardEvents(
	ctx context.Context, watch iter.Seq2[client.Event, error], events chan<- client.Event,
) error {
	for e, err := range watch {
		if err != nil {
			return err
		}
		if e.Type == client.Outage {
			r.printWaiting("changes to "+cmp.Or(r.key, "keys"), e.Reason)
			continue
		}
		select {
		case events <- e:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (r *reactor) handleEvent(e client.Event) {
	switch e.Type {
	case client.Put, client.Deleted:
		r.handleChange(e)
	case client.Reset:
		r.wasReset = true
		r.notSeenSince = make(map[string]bool)
		for key := range r.keys {
			r.notSeenSince[key] = true
		}
	case client.Complete:
		for key := range r.notSeenSince { // absent from the current state, so it was deleted
			r.handleChange(client.Event{Type: client.Deleted, Key: key})
		}
		r.changesOnly = false
	}
}

// handleChange queues a key with its new state, unless the command has run with that state.
func (r *reactor) handleChange(e client.Event) {
	delete(r.notSeenSince, e.Key)
	k := r.keys[e.Key]
	if k == nil {
		if e.Type == client.Deleted && r.wasReset {
			return // the key did not exist before either
		}
		k = new(keyState)
		r.keys[e.Key] = k
	}
	if e.Type == k.latest.Type && (e.Type == client.Deleted || e.ETag == k.latest.ETag) {
		return
	}
	k.latest = client.Event{Type: e.Type, ETag: e.ETag}
	if r.changesOnly {
		return
	}
	if k.next == nil && !k.running {
		r.queue = append(r.queue, e.Key)
	}
	k.next = &e
}

// startNext starts the command for the key that has waited longest.
func (r *reactor) startNext(ctx context.Context) error {
	k := r.keys[r.queue[0]]
	e := *k.next
	r.queue = r.queue[1:]
	k.next = nil
	done, err := r.startChild(r.job, r.commandFor(e))
	if err != nil {
		return err
	}
	k.running = true
	r.running++
	r.started++
	go func() { r.results <- commandResult{e.Key, r.printFailure(ctx, <-done)} }()
	return nil
}

// handleResult queues a key again if it has changed while its command ran.
func (r *reactor) handleResult(key string) {
	k := r.keys[key]
	k.running = false
	switch {
	case k.next != nil:
		r.queue = append(r.queue, key)
	case k.latest.Type == client.Deleted && key != r.key:
		delete(r.keys, key)
	}
}

// commandFor returns the command for an event, with the value on standard input.
func (r *reactor) commandFor(e client.Event) *exec.Cmd {
	cmd := exec.Command(r.command[0], r.command[1:]...)
	cmd.Stdout = r.stdout
	cmd.Stderr = r.stderr
	cmd.Stdin = bytes.NewReader(nil)
	if e.Value != nil {
		cmd.Stdin = bytes.NewReader(e.Value.Data)
	}
	cmd.Env = append(slices.Clip(r.environ),
		"SNAKES_WATCH_KEY="+e.Key,
		"SNAKES_WATCH_EVENT="+string(e.Type),
		"SNAKES_WATCH_ETAG="+e.ETag)
	// A background process of the command may keep standard input open.
	cmd.WaitDelay = time.Second
	return cmd
}

// printFailure prints the result of a command that has failed, unless the watch is stopping.
func (r *reactor) printFailure(ctx context.Context, result error) error {
	failure := exitOfChild(result)
	if failure == nil || errors.Is(failure, exec.ErrWaitDelay) || ctx.Err() != nil {
		return nil
	}
	_, err := fmt.Fprintf(r.stderr, "snakes: %s failed with %v\n", r.command[0], failure)
	return err
}
