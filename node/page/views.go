package page

import (
	"context"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/client"
)

const (
	viewTimeout = time.Second // for the response of a member
	// viewWait is how long the page waits for views. Those that arrive later are shown in the next
	// frame.
	viewWait = 25 * time.Millisecond
	viewRest = 500 * time.Millisecond // between two requests to a member
	// maxViewAge is how long the last view of a member is shown if no newer one arrives.
	maxViewAge = 10 * time.Second
)

// viewCache fetches the views of other members when the page needs them, and keeps the last of
// each. It sends one request at a time to a member, each in a goroutine that close ends. It is safe
// for concurrent use.
type viewCache struct {
	fetchView func(ctx context.Context, id string) (client.Members, error)
	ctx       context.Context // of the requests, which may outlive those of the page
	cancel    context.CancelFunc

	mu       sync.Mutex // guards the fields below, and keeps fetch from calling running.Go after close
	isClosed bool
	views    map[string]*cachedView // by id
	running  sync.WaitGroup
}

// cachedView is the last view of a member.
type cachedView struct {
	members   client.Members
	received  time.Time     // zero if there was no response yet
	err       error         // of the last request
	requested time.Time     // when the last request ended
	pending   chan struct{} // closed when the present request ends; nil if there is none
}

func newViewCache(fetchView func(ctx context.Context, id string) (client.Members, error)) *viewCache {
	ctx, cancel := context.WithCancel(context.Background())
	return &viewCache{fetchView: fetchView, ctx: ctx, cancel: cancel, views: make(map[string]*cachedView)}
}

// close cancels all requests and waits for them. Later calls of fetch send none.
func (c *viewCache) close() {
	c.mu.Lock()
	c.isClosed = true
	c.mu.Unlock()
	c.cancel()
	c.running.Wait()
}

// fetch requests the views of the members with these ids, and forgets all others. It returns the
// last view of each, after waiting for those that responded the last time, but no longer than
// viewWait or until ctx ends.
func (c *viewCache) fetch(ctx context.Context, ids []string) map[string]cachedView {
	timeout := time.NewTimer(viewWait)
	defer timeout.Stop()
	for _, pending := range c.startRequests(ids) {
		select {
		case <-pending:
			continue
		case <-timeout.C:
		case <-ctx.Done():
		}
		break
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	views := make(map[string]cachedView, len(ids))
	for _, id := range ids {
		if v := c.views[id]; v != nil {
			views[id] = *v
		}
	}
	return views
}

// startRequests sends a request to each member that has none and that was not asked within
// viewRest. It returns the pending requests, except those to members that did not respond the last
// time: the page does not wait for them.
func (c *viewCache) startRequests(ids []string) (pending []<-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	views := make(map[string]*cachedView, len(ids))
	for _, id := range ids {
		v := c.views[id]
		if v == nil {
			v = new(cachedView)
		}
		views[id] = v
		if v.pending == nil && !c.isClosed && time.Since(v.requested) >= viewRest {
			v.pending = make(chan struct{})
			c.running.Go(func() { c.update(id, v) })
		}
		if v.pending != nil && v.err == nil {
			pending = append(pending, v.pending)
		}
	}
	c.views = views
	return pending
}

// update requests the view of a member and stores it in v.
func (c *viewCache) update(id string, v *cachedView) {
	ctx, cancel := context.WithTimeout(c.ctx, viewTimeout)
	defer cancel()
	members, err := c.fetchView(ctx, id)
	c.mu.Lock()
	defer c.mu.Unlock()
	v.err = err
	v.requested = time.Now()
	if err == nil {
		v.members = members
		v.received = v.requested
	}
	close(v.pending)
	v.pending = nil
}
