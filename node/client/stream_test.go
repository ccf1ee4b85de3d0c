package client_test

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// teller is a fake node that streams changes, numbered from 1.
type teller struct {
	machine
	name string
	log  *changes
	// lifetime is how long a middlebox lets a connection live. Zero means no limit.
	lifetime time.Duration

	mu     sync.Mutex // guards the field below
	frozen chan struct{}
}

// changes is the state that all nodes share.
type changes struct {
	mu   sync.Mutex // guards the fields below
	n    int
	more chan struct{} // closed at the next change
}

func (c *changes) add() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.n++
	close(c.more)
	c.more = make(chan struct{})
}

func (c *changes) now() (int, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.n, c.more
}

// freeze makes the node neither respond nor hang up until thaw is called.
func (n *teller) freeze() (thaw func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	frozen := make(chan struct{})
	n.frozen = frozen
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.frozen = nil
		close(frozen)
	}
}

// await returns once the node is not frozen.
func (n *teller) await(ctx context.Context) {
	n.mu.Lock()
	frozen := n.frozen
	n.mu.Unlock()
	if frozen != nil {
		select {
		case <-frozen:
		case <-ctx.Done():
		}
	}
}

// ServeHTTP streams the changes after the marker, with heartbeats like a real node.
func (n *teller) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.await(r.Context())
	w.Header().Set("Snakes-Node", n.name)
	w.Header().Set("Content-Type", "text/event-stream")
	told, _ := strconv.Atoi(r.Header.Get("Last-Event-ID")) // none is 0
	if r.URL.Path == "/-/watch" && told == 0 {
		fmt.Fprintf(w, "event: start\ndata: {}\n\n")
	}
	var cut <-chan time.Time
	if n.lifetime > 0 {
		cut = time.After(n.lifetime)
	}
	for {
		last, more := n.log.now()
		for ; told < last; told++ {
			fmt.Fprintf(w, "event: put\nid: %d\ndata: {\"key\":\"%d\",\"what\":\"%d\"}\n\n", told+1, told+1, told+1)
		}
		_ = http.NewResponseController(w).Flush() // the next one ends it
		select {
		case <-more:
		case <-time.After(15 * time.Second):
			n.await(r.Context())
			fmt.Fprint(w, ":\n\n")
		case <-cut:
			panic(http.ErrAbortHandler)
		case <-r.Context().Done():
			return
		}
		n.await(r.Context())
	}
}

// told yields the numbers of the streamed changes, followed by the error that stopped the stream.
func told(ctx context.Context, c *client.Client, what string, patience time.Duration) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		if what == "events" {
			for h, err := range c.Events(ctx, true) {
				if !yield(h.What, err) {
					return
				}
			}
			return
		}
		for e, err := range c.Watch(ctx, client.Watch{Patience: patience}) {
			if e.Type != client.Started && !yield(e.Key, err) {
				return
			}
		}
	}
}

func TestStreamsResumeAfterServerFaults(t *testing.T) {
	restart := func(n *teller, change func()) {
		n.stop()
		change()
		time.Sleep(2 * time.Second)
		n.start()
	}
	for _, fault := range []struct {
		name     string
		happens  func(home *teller, change func())
		lifetime time.Duration // of connections
		quiet    time.Duration // since the last heartbeat
		patience time.Duration // of a watch
		within   time.Duration // the change must be delivered after the fault
	}{
		{name: "restart", happens: restart, quiet: 14 * time.Second, patience: 5 * time.Second, within: 3 * time.Second},
		{name: "cut connections", happens: restart, lifetime: 8 * time.Second, patience: 5 * time.Second, within: 3 * time.Second},
		{name: "frozen for half a minute", within: 31 * time.Second, happens: func(n *teller, change func()) {
			thaw := n.freeze()
			change()
			time.Sleep(30 * time.Second)
			thaw()
		}},
		{name: "frozen for good", within: 25*time.Second + 500*time.Millisecond, happens: func(n *teller, change func()) {
			thaw := n.freeze()
			time.AfterFunc(5*time.Minute, thaw)
			change()
		}},
	} {
		for servers := 1; servers <= 2; servers++ {
			if fault.name == "frozen for good" && servers == 1 {
				continue // no server can resume the stream
			}
			for _, what := range []string{"watch", "events"} {
				t.Run(fmt.Sprintf("%s/%d/%s", fault.name, servers, what), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						log := &changes{more: make(chan struct{})}
						nodes, machines := make(map[string]*teller), make(machines)
						var names []string
						for _, name := range []string{"a", "b"}[:servers] {
							n := &teller{name: name, log: log, lifetime: fault.lifetime}
							n.handler = n
							n.start()
							defer n.stop()
							nodes[name+":80"], machines[name+":80"], names = n, &n.machine, append(names, "http://"+name)
						}
						c := machines.client(t, names...)
						defer c.Close()
						log.add()
						var changed time.Time
						var happening sync.WaitGroup
						defer happening.Wait()
						last := ""
						for number, err := range told(t.Context(), c, what, fault.patience) {
							if err != nil {
								t.Fatalf("it ended after %q: %v", last, err)
							}
							last = number
							switch {
							case number == "1" && changed.IsZero():
								happening.Go(func() {
									time.Sleep(time.Minute + fault.quiet + time.Millisecond)
									fault.happens(nodes["a:80"], func() { changed = time.Now(); log.add() })
								})
							case number == "2":
								if took := time.Since(changed); took > fault.within {
									t.Errorf("it went on after %v, want %v at most", took, fault.within)
								}
								return
							}
						}
						t.Errorf("it ended after %q", last)
					})
				})
			}
		}
	}
}
