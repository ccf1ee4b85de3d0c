package request

import (
	"math"
	"slices"
	"sync"

	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/wait"
)

// inbox has the replies that a request has yet to handle. It wakes the goroutine of the request
// only once there is something to decide, because that costs more than to handle a reply. It refers
// to nothing of the request, which calls may outlive.
type inbox struct {
	ready wait.Signal // there may be something to decide

	mu      sync.Mutex // guards the fields below
	replies []Reply    // oldest first
	// enough is how many replies there is something to decide with. Fewer do if one of them is no
	// acknowledgement, or if the View is no longer that of view.
	enough int
	view   *quorum.View
	due    bool     // there is something to decide; stays true until all replies are taken
	buffer [3]Reply // that replies begins with: enough in most clusters
}

func newInbox(view *quorum.View) *inbox {
	b := &inbox{ready: make(wait.Signal, 1), enough: math.MaxInt, view: view}
	b.replies = b.buffer[:0]
	return b
}

// put adds a reply, without blocking. view is that of now.
func (b *inbox) put(got Reply, view *quorum.View) {
	b.mu.Lock()
	b.replies = append(b.replies, got)
	becameDue := !b.due && (!got.isAck() || len(b.replies) >= b.enough || view != b.view)
	b.due = b.due || becameDue
	b.mu.Unlock()
	if becameDue {
		b.ready.Send()
	}
}

// take returns the oldest reply if there is something to decide: enough replies, or one that is no
// acknowledgement. After that it returns all others that there are.
func (b *inbox) take(enough int, view *quorum.View) (got Reply, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.enough = enough
	b.view = view
	b.due = len(b.replies) > 0 && (b.due || len(b.replies) >= enough)
	if !b.due {
		return Reply{}, false
	}
	got = b.replies[0]
	b.replies = slices.Delete(b.replies, 0, 1)
	return got, true
}
