package check

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/node/client"
)

const (
	// messageLimit is how long a subscriber may stay connected without a message that it is owed.
	// Nodes promise four seconds, but a client notices a frozen server only after 20 s.
	messageLimit = 30 * time.Second
	// messagesKept is how long a message is remembered.
	messagesKept = 4 * messageLimit
	// publishInterval is the pause between two messages of a publisher at DefaultLoad.
	publishInterval = 50 * time.Millisecond
	// pipelineDepth is the number of messages that a publisher sends together over Redis. Only
	// messages that are in flight together are likely to be reordered.
	pipelineDepth = 3
	// Publishers that take breaks are active for publishTime in each publishCycle.
	publishTime  = 15 * time.Second
	publishCycle = publishTime + 2*messageLimit
)

// messageID identifies a message, and is its payload.
type messageID struct{ server, number int }

// publication is a message or a pipeline of messages that has been sent.
type publication struct {
	started   time.Time
	succeeded time.Time // zero while the outcome is unknown
	last      int       // the number of the last message of the same request or pipeline
}

// subscription is the time between a subscriber's confirmation and its disconnect.
type subscription struct {
	confirmed time.Time
	received  map[messageID]bool
	highest   map[int]int // the highest number received from each server
}

// messageChecker checks the promise of pub/sub with one publisher and one subscriber per server.
type messageChecker struct {
	work sync.WaitGroup
	// takesBreaks is set if keyspace events are checked too. A node that misses a message disconnects all its
	// subscribers, so constant publishing would hide lost events.
	takesBreaks bool

	mu            sync.Mutex // guards the fields below
	published     map[messageID]*publication
	subscriptions map[int]*subscription // by server, while its subscriber is connected
	verified      uint64                // the number of messages that subscribers have received
	wrong         []history.Violation
}

func newMessages() *messageChecker {
	return &messageChecker{published: map[messageID]*publication{}, subscriptions: map[int]*subscription{}}
}

// start runs the clients until ctx is done. They subscribe again after any error.
func (m *messageChecker) start(
	ctx context.Context, servers []*client.Client, endpoints []history.Endpoint, channel string, load int,
) {
	for i, c := range servers {
		p := publisher{server: i, client: c, endpoint: endpoints[i], channel: channel}
		m.work.Go(func() { m.publishAll(ctx, p, publishInterval*DefaultLoad/time.Duration(load)) })
		m.work.Go(func() {
			for ; ctx.Err() == nil; pause(ctx, maxRetryPause) {
				for e := range c.Subscribe(ctx, client.Subscription{Channel: channel, Patience: -1}) {
					m.recordEvent(i, e, time.Now()) // after an error e is zero, which ends the subscription
				}
			}
		})
	}
}

// publisher sends messages through one server.
type publisher struct {
	server   int
	client   *client.Client
	endpoint history.Endpoint
	channel  string
}

// send publishes the messages from first to last: a single one over HTTP, and several over Redis.
func (p publisher) send(ctx context.Context, first, last int) error {
	if first == last {
		ctx, cancel := context.WithTimeout(ctx, history.ClientTimeout)
		defer cancel()
		_, err := p.client.Publish(ctx, p.channel, fmt.Append(nil, p.server, first))
		return err
	}
	var commands [][]string
	for number := first; number <= last; number++ {
		commands = append(commands, []string{"PUBLISH", p.channel, fmt.Sprint(p.server, number)})
	}
	return p.endpoint.Pipeline(commands)
}

// publishAll publishes until ctx is done. If Redis is enabled, it alternates between the protocols.
func (m *messageChecker) publishAll(ctx context.Context, p publisher, gap time.Duration) {
	last := 0
	began := time.Now()
	for turn := 0; ctx.Err() == nil; turn++ {
		if elapsed := time.Since(began) % publishCycle; m.takesBreaks && elapsed > publishTime {
			pause(ctx, publishCycle-elapsed)
			continue
		}
		first := last + 1
		last = first
		if turn%2 == 1 && p.endpoint.Redis != nil {
			last += pipelineDepth - 1
		}
		sent := m.recordStart(p.server, first, last, time.Now())
		if p.send(ctx, first, last) != nil {
			pause(ctx, retryPause)
			continue
		}
		m.mu.Lock()
		sent.succeeded = time.Now()
		m.mu.Unlock()
		pause(ctx, gap)
	}
}

// recordStart records the messages from first to last, which share the returned publication.
func (m *messageChecker) recordStart(server, first, last int, now time.Time) *publication {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := &publication{started: now, last: last}
	for number := first; number <= last; number++ {
		m.published[messageID{server, number}] = p
	}
	return p
}

// isOwed reports whether p, which may be nil, is covered by the promise to s.
func (s *subscription) isOwed(p *publication) bool {
	return p != nil && !p.succeeded.IsZero() && p.started.After(s.confirmed)
}

// recordEvent checks an event of the subscriber on a server.
func (m *messageChecker) recordEvent(server int, e client.Message, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.subscriptions[server]
	switch {
	case e.Type == client.Subscribed:
		m.subscriptions[server] = &subscription{confirmed: now, received: map[messageID]bool{}, highest: map[int]int{}}
	case e.Type != client.Received:
		delete(m.subscriptions, server)
	case s != nil:
		m.checkMessage(server, s, e.Data)
	}
}

// checkMessage checks a received message. A message with an unknown outcome may arrive after those
// of later requests, because its own request may still have been waiting. m.mu must be held.
func (m *messageChecker) checkMessage(server int, s *subscription, data []byte) {
	var id messageID
	if _, err := fmt.Sscan(string(data), &id.server, &id.number); err != nil {
		m.report(server, history.InvalidResponse, "received the invalid message %.40q", data)
		return
	}
	highest := s.highest[id.server]
	p := m.published[id]
	switch {
	case s.received[id]:
		m.report(server, history.RepeatedMessage, "received message %d of server %d twice", id.number, id.server)
		return
	case id.number < highest && p != nil && (!p.succeeded.IsZero() || highest <= p.last):
		m.report(server, history.RepeatedMessage, "received message %d of server %d after message %d",
			id.number, id.server, highest)
		return
	}
	// A publisher has the result of each request before it sends the next. The server may have restarted
	// during a failed request, and its messages from before that only have to arrive within messageLimit.
	if previous := id.number - 1; previous > highest && s.isOwed(m.published[messageID{id.server, previous}]) {
		m.report(server, history.LostMessage, "received message %d of server %d without message %d",
			id.number, id.server, previous)
		return
	}
	s.received[id] = true
	s.highest[id.server] = max(highest, id.number)
	m.verified++
}

// report records a violation, and ignores the rest of the subscription. m.mu must be held.
func (m *messageChecker) report(server int, anomaly history.Anomaly, format string, args ...any) {
	delete(m.subscriptions, server)
	m.wrong = append(m.wrong, history.Violationf(anomaly, "the subscriber on server %d was not disconnected, and %s",
		server, fmt.Sprintf(format, args...)))
}

// takeViolations returns the violations since the last call, including overdue messages, and the
// number of messages that have been received in total.
func (m *messageChecker) takeViolations(now time.Time) (wrong []history.Violation, verified uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for server, s := range m.subscriptions {
		for id, p := range m.published {
			if s.isOwed(p) && !s.received[id] && now.Sub(p.succeeded) > messageLimit {
				m.report(server, history.LostMessage, "has not received message %d of server %d within %v",
					id.number, id.server, messageLimit)
				break
			}
		}
	}
	maps.DeleteFunc(m.published, func(_ messageID, p *publication) bool { return now.Sub(p.started) > messagesKept })
	for _, s := range m.subscriptions {
		maps.DeleteFunc(s.received, func(id messageID, _ bool) bool { return m.published[id] == nil })
	}
	wrong = m.wrong
	m.wrong = nil
	return wrong, m.verified
}
