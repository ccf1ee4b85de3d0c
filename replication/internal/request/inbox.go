package request

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/wait"
)

// inbox holds the replies that a request has not handled yet. It wakes the request's goroutine only
// when the replies are due, because a wake-up costs more than handling a reply. It holds no
// reference to the request, which calls may outlive.
type inbox struct {
	ready    wait.Signal              // signalled when the replies become due
	majority atomic.Pointer[majority] // nil until a majority has replied, see grace.go

	mu      sync.Mutex // guards the fields below
	replies []Reply    // oldest first
	// The replies are due when their number reaches enough, when one of them is not an
	// acknowledgement, or when the current View differs from view.
	enough int
	view   *quorum.View
	due    bool     // stays true until all replies have been taken
	buffer [3]Reply // backs replies, and is large enough for most clusters
}

func newInbox(view *quorum.View) *inbox {
	b := &inbox{ready: make(wait.Signal, 1), enough: math.MaxInt, view: view}
	b.replies = b.buffer[:0]
	return b
}

// put adds a reply without blocking. view is the current View.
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

// take returns the oldest reply if the replies are due.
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
