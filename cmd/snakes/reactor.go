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

	"github.com/protocol7/snakes/node/client"
)

// maxQueuedKeys is how many keys wait for their command, with their values in memory. When there
// are so many, the reactor accepts no more events, and the server sends later ones when it does.
const maxQueuedKeys = 100

// reactor runs a command for each change of the watched keys. For one key it runs one command at a
// time; meanwhile only the newest state of the key waits.
type reactor struct {
	*watcher // changesOnly ends when the current state is complete
	command  []string

	keys  map[string]*keyState // the key of a watch of a single one is always there
	queue []string             // keys that wait for their command, in order
	// A reset makes earlier events void, and the current state of all keys that have a value follows.
	wasReset         bool
	notSeenSince     map[string]bool // those of keys without an event since the last reset
	running, started int             // commands
	results          chan commandResult
}

// keyState is what the reactor knows about a key.
type keyState struct {
	latest  client.Event  // without the value
	next    *client.Event // waits for its command; nil: none
	running bool          // a command
}

// commandResult reports the end of a command. err is not nil if the command cannot be run.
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

// runCommands runs commands until the watch ends, and then ends those that still run.
func (r *reactor) runCommands(ctx context.Context, c *client.Client, what client.Watch) error {
	what.Values = true
	what.Complete = true
	what.Outages = true
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	events := make(chan client.Event)
	end := make(chan error, 1)
	go func() { end <- r.forwardEvents(ctx, c.Watch(ctx, what), events) }()
	err := r.handleEvents(ctx, events, end)
	stop()
	for ; r.running > 0; r.running-- {
		<-r.results
	}
	return err
}

// handleEvents starts commands until limit is reached, one of them cannot be run, or the watch
// ends.
func (r *reactor) handleEvents(ctx context.Context, events <-chan client.Event, end <-chan error) error {
	for {
		for r.running < r.parallel && len(r.queue) > 0 && (r.limit == 0 || r.started < r.limit) {
			r.startNext(ctx)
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

// forwardEvents sends the events of a watch to events, except outages, which it prints. It returns
// the error that ends the watch.
func (r *reactor) forwardEvents(ctx context.Context, watch iter.Seq2[client.Event, error], events chan<- client.Event) error {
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
		for key := range r.notSeenSince { // it is not part of the current state, so that it has no value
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
			return // it had no value before, either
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
func (r *reactor) startNext(ctx context.Context) {
	k := r.keys[r.queue[0]]
	e := *k.next
	r.queue = r.queue[1:]
	k.next = nil
	k.running = true
	r.running++
	r.started++
	go func() { r.results <- commandResult{e.Key, r.runCommand(ctx, e)} }()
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

// runCommand runs the command with the value of an event as standard input, and terminates it when
// ctx ends. It returns an error only if the command cannot be run. If the command fails, runCommand
// prints that.
func (r *reactor) runCommand(ctx context.Context, e client.Event) error {
	cmd := exec.Command(r.command[0], r.command[1:]...)
	cmd.Stdout = r.stdout
	cmd.Stderr = r.stderr
	if cmd.Stdin = bytes.NewReader(nil); e.Value != nil {
		cmd.Stdin = bytes.NewReader(e.Value.Data)
	}
	cmd.Env = append(slices.Clip(r.environ), "SNAKES_WATCH_KEY="+e.Key, "SNAKES_WATCH_EVENT="+string(e.Type), "SNAKES_WATCH_ETAG="+e.ETag)
	// a process that the command left in the background may keep its input open
	cmd.WaitDelay = time.Second
	child, err := r.startChild(cmd, true)
	if err != nil {
		return err
	}
	select {
	case err := <-child.done:
		if failure := exitOfChild(err); failure != nil && !errors.Is(failure, exec.ErrWaitDelay) && ctx.Err() == nil {
			fmt.Fprintf(r.stderr, "snakes: %s failed with %v\n", r.command[0], failure)
		}
	case <-ctx.Done():
		defer child.terminate(childGraceTime).Stop()
		<-child.done
	}
	return nil
}
