package script

import (
	"context"
	"sync"
	"time"
)

const (
	// peerPatience is how long a command waits for a peer, in addition to connectionTrips round trips.
	peerPatience = 500 * time.Millisecond
	// connectionTrips is the number of round trips of a request on a new TLS connection.
	connectionTrips = 3
	// peerTimeout limits a request, which continues after its command has stopped waiting.
	peerTimeout = 5 * time.Second
	// maxQueries limits the concurrent queries, and thereby the connections to each peer.
	maxQueries = 8
)

// Peers connects an Engine to those of the other nodes.
type Peers struct {
	// List returns the ids of the live nodes that share scripts, without this node.
	List func() []string
	// Distance returns the round-trip time to a node, or 0 if it is unknown.
	Distance func(id string) time.Duration
	// Send passes a request to [Engine.HandlePeer] on a node.
	Send func(ctx context.Context, id string, request []byte) ([]byte, error)
}

// peerGroup sends requests to all peers. It is safe for concurrent use.
type peerGroup struct {
	Peers
	slots chan struct{} // one for each query that has not got all its responses
	// overdue has the ids of the peers with a request that is late and still pending. Lookups skip them,
	// so that a frozen node does not delay every command of a pipeline.
	overdue sync.Map
}

// query sends a request to the peers in parallel, and passes their responses to use until it returns
// true. The response of a peer that fails or is late is nil. use is first called with nil, because the
// query may have become unnecessary while it waited for a slot.
func (g *peerGroup) query(request []byte, use func(response []byte) (isDone bool)) {
	if g.List == nil {
		return
	}
	g.slots <- struct{}{}
	if use(nil) {
		<-g.slots
		return
	}
	ids := g.List()
	responses := make(chan []byte, len(ids))
	for _, id := range ids {
		if _, isOverdue := g.overdue.Load(id); isOverdue && request[0] != requestFlush {
			responses <- nil
		} else {
			go g.send(id, request, responses)
		}
	}
	pending := len(ids)
	for isDone := false; pending > 0 && !isDone; pending-- {
		isDone = use(<-responses)
	}
	go func() {
		for range pending {
			<-responses
		}
		<-g.slots
	}()
}

// send delivers exactly one response, and returns within peerTimeout.
func (g *peerGroup) send(id string, request []byte, responses chan<- []byte) {
	ctx, cancel := context.WithTimeout(context.Background(), peerTimeout)
	defer cancel()
	result := make(chan []byte, 1)
	go func() {
		response, _ := g.Send(ctx, id, request) // the client gets NOSCRIPT, and sends the script again
		result <- response
	}()
	select {
	case response := <-result:
		responses <- response
	case <-time.After(peerPatience + connectionTrips*g.Distance(id)):
		g.overdue.Store(id, true)
		responses <- nil
		<-result
		g.overdue.Delete(id)
	}
}
