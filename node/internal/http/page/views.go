package page

import (
	"context"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/client"
)

const (
	viewTimeout = time.Second // for the response of a member
	// viewWait is how long rendering waits for views. Later responses appear in the next frame.
	viewWait        = 25 * time.Millisecond
	minViewInterval = 500 * time.Millisecond // the minimum pause between requests to a member
	// maxViewAge is how long the last view of a member is shown if no newer one arrives.
	maxViewAge = 10 * time.Second
)

// viewCache fetches the views of other members on demand, and caches the latest view of each. It
// has at most one request in flight per member, in a goroutine that close stops. It is safe for
// concurrent use.
type viewCache struct {
	fetchView func(ctx context.Context, id string) (client.Members, error)
	ctx       context.Context // for the fetches, which may outlive the browser's request
	cancel    context.CancelFunc

	mu      sync.Mutex             // guards the fields below, and keeps fetch from calling running.Go after close
	views   map[string]*cachedView // by id
	running sync.WaitGroup
}

// cachedView is the last view of a member.
type cachedView struct {
	members   client.Members
	received  time.Time     // zero if there was no response yet
	err       error         // of the last request
	requested time.Time     // when the last request finished
	pending   chan struct{} // closed when the current request finishes; nil if there is none
}

func newViewCache(fetchView func(ctx context.Context, id string) (client.Members, error)) *viewCache {
	ctx, cancel := context.WithCancel(context.Background())
	return &viewCache{fetchView: fetchView, ctx: ctx, cancel: cancel, views: make(map[string]*cachedView)}
}

// close cancels all requests and waits for them. Later calls of fetch send none.
func (c *viewCache) close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.running.Wait()
}

// fetch refreshes the views of the members in ids, evicts all others, and returns the latest view
// of each. It waits for the members that responded last time, up to viewWait or until ctx is done.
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

// startRequests starts a request to each member that has none in flight and was not queried within
// minViewInterval. It returns the pending requests that are worth waiting for, which excludes
// members that failed last time.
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
		if v.pending == nil && c.ctx.Err() == nil && time.Since(v.requested) >= minViewInterval {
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
