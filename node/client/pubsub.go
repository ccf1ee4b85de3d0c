package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"time"
)

// Publish sends data to the subscribers of a channel on all nodes, and returns their number.
//
// A message is never sent twice. If the error matches [ErrMaybeExecuted], some
// subscribers may have received it. Messages keep their order as long as the client does not fail
// over to another server.
func (c *Client) Publish(ctx context.Context, channel string, data []byte) (receivers int, err error) {
	var result struct {
		Receivers int `json:"receivers"`
	}
	if data == nil {
		data = []byte{} // nil would omit the body
	}
	q := newCall("publish", http.MethodPost, "/-/publish", http.StatusOK, &result)
	q.query.Set("channel", channel)
	q.body = data
	_, err = c.do(ctx, q)
	return result.Receivers, err
}

// Subscription selects the messages of [Client.Subscribe]. Exactly one of Channel and Pattern must
// be set.
type Subscription struct {
	Channel string
	// Pattern is a glob pattern as in Redis, such as news.*.
	Pattern string
	// Patience is how long to retry while no server accepts the subscription. Zero means
	// [DefaultPatience], and a negative value means no limit.
	Patience time.Duration
}

// MessageType is the type of a [Message].
type MessageType string

const (
	// Subscribed confirms the subscription, at first and after each Disconnected. Reload any state
	// that depends on the messages when it arrives.
	Subscribed MessageType = "subscribed"
	// Received is a published message.
	Received MessageType = "message"
	// Disconnected means that messages may be missed until the next Subscribed.
	Disconnected MessageType = "disconnected"
)

// Message is a published message, or a change in the state of a subscription.
type Message struct {
	Type MessageType
	// Channel and Data are set for Received.
	Channel string
	Data    []byte
	// Node is the name of the node that serves the subscription. It is empty for Disconnected.
	Node string
	// Reason is set for Disconnected.
	Reason string
}

// Subscribe yields the messages of a subscription until ctx is done or an error occurs. It
// subscribes again, possibly on another server, whenever it is disconnected.
//
// Between Subscribed and Disconnected, it yields the messages that are published through each node
// in order, at most once and without gaps. If a node stops responding, Disconnected follows after
// 20 s.
func (c *Client) Subscribe(ctx context.Context, sub Subscription) iter.Seq2[Message, error] {
	return func(yield func(Message, error) bool) {
		q := newGet("", "/-/subscribe", nil)
		setNonEmpty(q.query, "channel", sub.Channel)
		setNonEmpty(q.query, "pattern", sub.Pattern)
		patience := cmp.Or(sub.Patience, DefaultPatience)
		var reason string // from the node's last event
		s := &eventStream{
			client:        c,
			firstPatience: min(patience, 0),
			patience:      patience,
			maxLine:       2*DefaultMaxValue + maxEventLine,
			newRequest:    func(*url.URL) request { return q },
			handle: func(_ *url.URL, node string, e serverEvent) (more bool, err error) {
				m, err := decodeMessage(e)
				switch {
				case err != nil:
					return false, err
				case m.Type == Subscribed, m.Type == Received:
					m.Node = node
					return yield(m, nil), nil
				case m.Type == Disconnected:
					reason = m.Reason
				}
				return true, nil
			},
			onLoss: func(err error) bool {
				m := Message{Type: Disconnected, Reason: cmp.Or(reason, err.Error())}
				reason = ""
				return yield(m, nil)
			},
		}
		if err := s.run(ctx); err != nil {
			yield(Message{}, fmt.Errorf("subscribe: %w", err))
		}
	}
}

// decodeMessage decodes an event of a subscription. A heartbeat has no type.
func decodeMessage(e serverEvent) (Message, error) {
	if e.name == "" {
		return Message{}, nil
	}
	var data struct {
		Channel string `json:"channel"`
		Reason  string `json:"reason"`
		Content
	}
	if err := json.Unmarshal([]byte(e.data), &data); err != nil {
		return Message{}, fmt.Errorf("%w: event %s: %w", ErrNotSnakes, printable(e.name), err)
	}
	m := Message{Type: MessageType(e.name), Channel: data.Channel, Reason: printable(data.Reason)}
	if value := data.Value(); value != nil {
		m.Data = value.Data
	}
	return m, nil
}
