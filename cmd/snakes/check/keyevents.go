package check

import (
	"context"
	"strings"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/node/client"
)

const (
	keyspaceChannel = "__keyspace@0__:"
	eventSetting    = "notify-keyspace-events"
	// eventGap is the time between two writes of a key that a node must not treat as concurrent.
	eventGap = time.Second
)

// keyEvent is a keyspace notification.
type keyEvent struct{ key, name string }

// areEventsEnabled reports whether the cluster sends the notifications that the check needs. The check does not
// enable them, because it could not remove its flags without those of other applications.
func (s *scenarios) areEventsEnabled() bool {
	for _, e := range s.endpoints {
		if reply, err := e.Do("CONFIG", "GET", eventSetting); err == nil {
			flags := strings.TrimPrefix(string(reply), eventSetting)
			return strings.Contains(flags, "K") && strings.ContainsAny(flags, "gA") && strings.ContainsAny(flags, "xA")
		}
	}
	return false
}

// receiveEvents subscribes on a server until an error occurs.
func (s *scenarios) receiveEvents(ctx context.Context, server int, c *client.Client) {
	for m := range c.Subscribe(ctx, client.Subscription{Pattern: keyspaceChannel + s.keyPrefix() + "*", Patience: -1}) {
		s.recordEvent(server, m) // after an error m is zero, which ends the subscription
	}
	s.recordEvent(server, client.Message{})
}

func (s *scenarios) recordEvent(server int, m client.Message) {
	event := keyEvent{key: strings.TrimPrefix(m.Channel, keyspaceChannel), name: string(m.Data)}
	if event.name == "expired" && s.mustExist(event.key) {
		s.report(history.FalseEvent, "server %d announced that %s had expired, although it was renewed in time",
			server, event.key)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch m.Type {
	case client.Subscribed:
		s.owed[server] = map[keyEvent]time.Time{}
	case client.Received:
		delete(s.owed[server], event)
	default:
		delete(s.owed, server)
	}
}

// causeEvents lets one key expire and deletes another.
func (s *scenarios) causeEvents(ctx context.Context, e history.Endpoint) {
	timer := s.newKey("timer")
	s.expectEvent(keyEvent{timer, "expired"}, func() error {
		_, err := e.Do("SET", timer, "1", "PX", "100")
		return err
	})
	session := s.newKey("session")
	s.expectEvent(keyEvent{session, "del"}, func() error {
		_, err := e.Do("SET", session, "1", "EX", leftoverSeconds)
		if err == nil {
			pause(ctx, eventGap)
			_, err = e.Do("DEL", session)
		}
		return err
	})
}

// expectEvent calls cause. If that succeeds, the subscribers that were connected before must receive event.
func (s *scenarios) expectEvent(event keyEvent, cause func() error) {
	s.mu.Lock()
	for _, owed := range s.owed {
		owed[event] = time.Time{}
	}
	s.mu.Unlock()
	err := cause()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, owed := range s.owed {
		if _, isOwed := owed[event]; isOwed && err == nil {
			owed[event] = time.Now()
		} else {
			delete(owed, event)
		}
	}
}

// takeOverdueEvents returns a violation for each event that is overdue. s.mu must be held.
func (s *scenarios) takeOverdueEvents(now time.Time) (wrong []history.Violation) {
	for server, owed := range s.owed {
		for event, since := range owed {
			if !since.IsZero() && now.Sub(since) > messageLimit {
				delete(owed, event)
				wrong = append(wrong, history.Violationf(history.LostEvent,
					"the subscriber on server %d was not disconnected, and has not received %s for %s within %v",
					server, event.name, event.key, messageLimit))
			}
		}
	}
	return wrong
}
