package pubsub

import (
	"bytes"
	"context"
	"math/rand/v2"
	"runtime"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

const (
	// publishTimeout is the time within which a quorum must acknowledge a message.
	publishTimeout = 4 * time.Second
	// patience is the longest that a publication or a survey waits for members beyond the quorum.
	patience = time.Second
	// maxBatchBytes limits a batch that has more than one message.
	maxBatchBytes = 512 << 10
	// A request to a peer costs as much CPU time as ten messages. If at least minAwaited messages
	// were in flight, the next batch therefore waits for as many, up to maxAwaited, for gatherTime.
	minAwaited = 4
	maxAwaited = 32
	gatherTime = time.Millisecond
)

var errUnconfirmed = errkind.Errorf(errkind.ErrUnconfirmed,
	"A majority of the members did not acknowledge the message in time. Some subscribers may have received it.")

// Publication is a message that is being published.
type Publication struct {
	hub     *Hub
	message Message
	origin  uint64
	number  uint64
	started time.Time
	done    chan struct{} // closed when the result is final

	// Hub.mu guards the fields below until done is closed.
	pending   []*link  // the links that have neither acknowledged nor failed
	acks      []string // the ids of the peers that have acknowledged
	hasQuorum bool     // a quorum has acknowledged within publishTimeout
	isDone    bool
	receivers int
}

// link is the queue of messages for one peer. Their numbers are consecutive.
type link struct {
	id        string
	queue     []*Publication
	bytes     int64 // the size of queue
	isSending bool  // a goroutine runs sendAll
	isSlow    bool  // the peer has exceeded patience, and has not caught up since

	// awaited is the size that the next batch should have. gathered is closed when the queue reaches
	// it, and is nil unless sendAll is waiting for that.
	awaited  int
	gathered chan struct{}
}

// Check returns the error with which Begin would reject m now, or nil.
func (h *Hub) Check(m Message) error { return h.checkMessage(&m, h.cfg.View()) }

// IsAvailable reports whether this node could publish a valid message now.
func (h *Hub) IsAvailable() bool { return h.checkAvailable(h.cfg.View()) == nil }

func (h *Hub) checkMessage(m *Message, view *View) error {
	switch {
	case int64(len(m.Payload)) > h.cfg.MaxPayload:
		return errkind.Errorf(errkind.ErrTooLarge,
			"The message has %d bytes, and --max-value limits it to %d.", len(m.Payload), h.cfg.MaxPayload)
	case m.Kind == Channel && IsSentinelEvent(m.Channel):
		return errkind.Errorf(errkind.ErrForbidden, "This channel is reserved for Sentinel events.")
	}
	if err := CheckName(m.Kind, m.Channel); err != nil {
		return err
	}
	return h.checkAvailable(view)
}

// Publish calls Begin and Wait.
func (h *Hub) Publish(m Message) (receivers int, err error) {
	p, err := h.Begin(m)
	if err != nil {
		return 0, err
	}
	return p.Wait()
}

// Begin starts to publish a copy of m, after all messages of earlier calls. It does not block. If
// it returns an error, nobody receives the message.
func (h *Hub) Begin(m Message) (*Publication, error) {
	view := h.cfg.View()
	if err := h.checkMessage(&m, view); err != nil {
		return nil, err
	}
	m.Payload = bytes.Clone(m.Payload)
	p := &Publication{
		hub:     h,
		message: m,
		started: time.Now(),
		done:    make(chan struct{}),
		pending: make([]*link, 0, len(view.Peers)),
		acks:    make([]string, 0, len(view.Peers)),
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.ctx.Err() != nil:
		return nil, h.checkAvailable(view)
	case h.publishingBytes > h.cfg.Memory:
		return nil, errkind.ErrOverloaded
	}
	h.publishingBytes += m.Size()
	h.assignNumber(p)
	p.receivers = h.deliver(m, false)
	for _, id := range view.Peers {
		p.pending = append(p.pending, h.enqueue(id, p, view))
	}
	for _, id := range view.Replicas {
		h.enqueue(id, p, view)
	}
	p.settle(view)
	return p, nil
}

// assignNumber gives p the next number. After originIdleTime it starts a new origin, because a node that
// has subscribed since may not know the position of the old one. The caller holds h.mu.
func (h *Hub) assignNumber(p *Publication) {
	if h.number > 0 && elapsedSince(h.publishedAt) > originIdleTime {
		old := h.streamOf(h.origin) // surveys still need it
		old.position = h.number
		old.receivedAt = h.publishedAt
		h.origin = rand.Uint64()
		h.number = 0
	}
	h.number++
	h.publishedAt = p.started
	p.origin = h.origin
	p.number = h.number
}

// Wait waits for the result, and returns the number of subscriptions that have received the message
// on this node and the Peers that responded. After an error, some subscribers may have received it.
func (p *Publication) Wait() (receivers int, err error) {
	h := p.hub
	for age := replication.MinLag; !p.isDoneAfter(age); {
		h.cfg.Monitor.Ping()
		waited := time.Since(p.started)
		p.checkTimeouts(waited)
		age = waited + replication.PingInterval
	}
	if len(p.pending) > 0 {
		h.cfg.Monitor.Ping() // shows when the skipped members have recovered
	}
	if !p.hasQuorum {
		return 0, errUnconfirmed
	}
	return p.receivers, nil
}

// checkTimeouts finishes p unless its pending peers are still worth waiting for.
func (p *Publication) checkTimeouts(waited time.Duration) {
	h := p.hub
	view := h.cfg.View()
	hasFailed := waited >= publishTimeout || h.cfg.Monitor.IsIsolated()
	h.mu.Lock()
	defer h.mu.Unlock()
	if p.isDone {
		return
	}
	for _, l := range p.pending {
		l.isSlow = l.isSlow || waited >= patience
	}
	p.settle(view)
	if hasFailed {
		p.finish()
	}
}

// awaits reports whether publications wait for a peer beyond the quorum. One that is merely busy with its subscribers
// or whose queue is filling up slows the publishers down, because it would otherwise have to disconnect those
// subscribers. The caller holds h.mu.
func (h *Hub) awaits(l *link) bool {
	pace := h.cfg.Monitor.Pace(l.id)
	isFallingBehind := len(l.queue) > 0 && time.Since(l.queue[0].started) > patience/2
	return !l.isSlow && (!pace.IsSilent && (!pace.IsLagging || isFallingBehind) || l.bytes > h.cfg.Memory/2)
}

// isDoneAfter waits until p is done or has reached the given age, and reports whether it is done.
func (p *Publication) isDoneAfter(age time.Duration) bool {
	if sleep.IsClosed(p.done) {
		return true
	}
	left := age - time.Since(p.started)
	if left <= 0 {
		return false
	}
	select {
	case <-p.done:
		return true
	case <-time.After(left):
		return false
	}
}

// settle finishes p if there is nothing left to wait for. The caller holds Hub.mu.
func (p *Publication) settle(view *View) {
	if p.isDone {
		return
	}
	if !p.hasQuorum {
		p.hasQuorum = view.isQuorum(p.hub.cfg.Self, p.acks) && elapsedSince(p.started) <= publishTimeout
	}
	isAwaited := func(l *link) bool { return !p.hasQuorum || p.hub.awaits(l) }
	if !slices.ContainsFunc(p.pending, isAwaited) {
		p.finish()
	}
}

// finish makes the result of p final. The caller holds Hub.mu.
func (p *Publication) finish() {
	if p.isDone {
		return
	}
	p.isDone = true
	p.hub.publishingBytes -= p.message.Size()
	if p.hasQuorum {
		p.hub.stats.Published++
	} else {
		p.hub.stats.Failed++
	}
	close(p.done)
}

// enqueue queues p for a peer, and returns its link. The caller holds h.mu.
func (h *Hub) enqueue(id string, p *Publication, view *View) *link {
	l := h.links[id]
	if l == nil {
		for other, old := range h.links {
			if !old.isSending && !slices.Contains(view.Peers, other) && !slices.Contains(view.Replicas, other) {
				delete(h.links, other)
			}
		}
		l = &link{id: id}
		h.links[id] = l
	}
	// Only a slow peer can exceed the limit. The skipped numbers make it disconnect its subscribers.
	isConsecutive := len(l.queue) == 0 || l.queue[len(l.queue)-1].number+1 == p.number
	if l.bytes > h.cfg.Memory || !isConsecutive {
		l.complete(l.queue, nil, view)
		l.queue = nil
		l.bytes = 0
	}
	l.queue = append(l.queue, p)
	l.bytes += p.message.Size()
	if l.gathered != nil && len(l.queue) >= l.awaited {
		close(l.gathered)
		l.gathered = nil
	}
	if !l.isSending {
		l.isSending = true
		h.running.Go(func() { h.sendAll(l) })
	}
	return l
}

// sendAll sends the queue of l until it is empty.
func (h *Hub) sendAll(l *link) {
	runtime.Gosched() // publishers that are ready to run join the first batch
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(l.queue) > 0 {
		hasTimedOut := h.gather(l)
		batch := l.takeBatch()
		h.mu.Unlock()
		counts := h.sendBatch(l.id, batch)
		view := h.cfg.View() // it now includes the roster of the peer
		h.mu.Lock()
		if counts != nil && time.Since(batch[0].started) < patience {
			l.isSlow = false
		}
		l.complete(batch, counts, view)
		l.awaited = min(maxAwaited, len(batch)+len(l.queue))
		if counts == nil || l.isSlow {
			l.awaited = 0 // the queue has grown because of the peer, not because of the load
		} else if hasTimedOut {
			l.awaited /= 2
		}
	}
	l.isSending = false
}

// gather waits briefly for more messages if l has been busy, and reports whether too few have
// arrived. The caller holds h.mu, which is released during the wait.
func (h *Hub) gather(l *link) (hasTimedOut bool) {
	left := gatherTime - time.Since(l.queue[0].started)
	if l.awaited < minAwaited || len(l.queue) >= l.awaited || left <= 0 {
		return false
	}
	gathered := make(chan struct{})
	l.gathered = gathered
	h.mu.Unlock()
	select {
	case <-gathered:
	case <-time.After(left):
	}
	h.mu.Lock()
	l.gathered = nil
	return len(l.queue) < l.awaited
}

// takeBatch removes the next batch from the queue. The caller holds Hub.mu.
func (l *link) takeBatch() []*Publication {
	n := 1
	size := l.queue[0].message.Size()
	for n < len(l.queue) && size+l.queue[n].message.Size() <= maxBatchBytes {
		size += l.queue[n].message.Size()
		n++
	}
	l.bytes -= size
	batch := l.queue
	l.queue = nil
	if n < len(batch) {
		l.queue = batch[n:]
		rest := batch[:n]
		batch = slices.Clone(rest)
		clear(rest) // the queue would keep these messages in memory
	}
	return batch
}

// sendBatch returns the number of receivers of each message on a peer, or nil after an error.
func (h *Hub) sendBatch(id string, publications []*Publication) []int {
	first := publications[0]
	b := batch{origin: first.origin, first: first.number, messages: make([]Message, len(publications))}
	for i, p := range publications {
		b.messages[i] = p.message
	}
	ctx, cancel := context.WithTimeout(h.ctx, publishTimeout)
	defer cancel()
	var counts []int
	response, err := h.cfg.SendBatch(ctx, id, b.encode())
	if err == nil {
		counts, err = decodeCounts(response, len(publications))
	}
	if err != nil {
		h.cfg.Log.Debug("messages were not acknowledged", "node", id, "messages", len(publications), "error", err)
	}
	return counts
}

// complete records the response of the peer to a batch. counts is nil if there was none. The caller
// holds Hub.mu.
func (l *link) complete(batch []*Publication, counts []int, view *View) {
	for i, p := range batch {
		at := slices.Index(p.pending, l)
		if p.isDone || at < 0 { // the link of a replica is never pending
			continue
		}
		p.pending = slices.Delete(p.pending, at, at+1)
		if counts != nil {
			p.acks = append(p.acks, l.id)
			p.receivers += counts[i]
		}
		p.settle(view)
	}
}
