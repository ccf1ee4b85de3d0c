package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/token"
)

var pubSubRoutes = []Route{
	{
		Name:        "publish",
		Path:        "/-/publish",
		Methods:     postMethod,
		Role:        token.Write,
		Summary:     "send the body to the subscribers of a channel",
		Description: "See [Pub/sub](../watching.md#pubsub-over-http).",
		Query:       []Parameter{{Name: "channel", Description: "the name of the channel", Required: true}},
		Body:        anyBody,
		Responses:   okResponse("a majority has acknowledged the message", jsonOf(published{})),
		Errors:      []string{"quorum", "not-ready", "unsupported"},
		serve:       (*API).publish,
	},
	{
		Name:        "subscribe",
		Path:        "/-/subscribe",
		Methods:     getMethods,
		Role:        token.Read,
		Summary:     "stream published messages as server-sent events",
		Description: "See [Pub/sub](../watching.md#pubsub-over-http).",
		Query: []Parameter{
			{Name: "channel", Description: "the name of the channel"},
			{Name: "pattern", Description: "alternative to `channel`: a glob pattern, such as `news.*`"},
		},
		Responses: okResponse("an endless stream of events with JSON data", eventsOf(message{})),
		Errors:    []string{"not-ready", "unsupported"},
		serve:     (*API).subscribe,
	},
}

// published is the response to a published message.
type published struct {
	Receivers int `json:"receivers"`
}

// message is the JSON data of an event in a subscription.
type message struct {
	Channel string  `json:"channel,omitempty"`
	Text    *string `json:"value,omitempty"`
	Base64  []byte  `json:"base64,omitempty"`
	Node    string  `json:"node,omitempty"`
	Reason  string  `json:"reason,omitempty"`
}

func (a *API) publish(w *web.Response, r *http.Request, args arguments) error {
	channel := args.get("channel")
	if channel == "" {
		return errkind.Errorf(errkind.ErrBadParameter, "channel is required, as in /-/publish?channel=news.")
	}
	payload, err := w.Body(r, a.MaxValue, a.Limits.Requests)
	if err != nil {
		return err
	}
	receivers, err := a.PubSub.Publish(pubsub.Message{Scope: w.Grant.Prefix, Channel: channel, Payload: payload})
	if err != nil {
		return err
	}
	return w.SendJSON(http.StatusOK, published{receivers})
}

// parseSubscription returns the channel or pattern of a request.
func parseSubscription(args arguments) (pubsub.Kind, string, error) {
	channel := args.get("channel")
	pattern := args.get("pattern")
	switch {
	case (channel == "") == (pattern == ""):
		return 0, "", errkind.Errorf(errkind.ErrBadParameter,
			"Send either channel or pattern, as in /-/subscribe?channel=news.")
	case pubsub.IsSentinelEvent(channel + pattern):
		return 0, "", errkind.Errorf(errkind.ErrBadParameter, "Sentinel events are available only to Redis clients.")
	case pattern != "":
		return pubsub.Pattern, pattern, nil
	}
	return pubsub.Channel, channel, nil
}

func (a *API) subscribe(w *web.Response, r *http.Request, args arguments) error {
	kind, name, err := parseSubscription(args)
	if err != nil {
		return err
	}
	release, err := a.admitWatch(w)
	if err != nil {
		return err
	}
	defer release()
	woken := make(chan struct{}, 1)
	subscriber, err := a.PubSub.NewSubscriber(w.Grant.Prefix, func(error) {
		select {
		case woken <- struct{}{}:
		default:
		}
	})
	if err != nil {
		return err
	}
	defer subscriber.Close()
	// If the subscriber has already been closed, the stream reports that.
	if err := subscriber.Subscribe(kind, name); err != nil && !isDisconnect(err) {
		return err
	}
	stream, ctx, done := w.Stream(r)
	defer done()
	if r.Method != http.MethodHead {
		a.streamMessages(ctx, stream, subscriber, woken)
	}
	return nil
}

func isDisconnect(err error) bool {
	_, is := errors.AsType[pubsub.Reason](err)
	return is
}

// streamMessages sends messages until the client disconnects or the node closes the stream.
func (a *API) streamMessages(ctx context.Context, s *web.Stream, subscriber *pubsub.Subscriber, woken <-chan struct{}) {
	s.AddEvent(string(client.Subscribed), "", message{Node: a.Name()})
	heartbeat := time.NewTimer(a.Heartbeat)
	defer heartbeat.Stop()
	for s.Flush() == nil {
		heartbeat.Reset(a.Heartbeat)
		select {
		case <-ctx.Done():
			return
		case <-heartbeat.C:
			s.AddHeartbeat()
		case <-woken:
		}
		err := subscriber.Receive(func(d pubsub.Delivery) error { return a.addMessage(ctx, s, d.Message()) })
		if isDisconnect(err) {
			s.AddEvent(string(client.Disconnected), "", message{Reason: err.Error()})
			_ = s.Flush() // the stream closes in any case
		}
		if err != nil {
			return
		}
	}
}

// addMessage adds the event for a message, and sends the buffered events if there are many.
func (a *API) addMessage(ctx context.Context, s *web.Stream, m *pubsub.Message) error {
	if err := ctx.Err(); err != nil {
		return err // the token may have been revoked
	}
	if size := int64(len(m.Payload)); size > backpressure.SmallBody {
		if err := a.Limits.Responses.Acquire(ctx, valueCopies*size); err != nil {
			return pubsub.Slow
		}
		defer a.Limits.Responses.Release(valueCopies * size)
	}
	content := client.ContentOf(&client.Value{Data: m.Payload})
	s.AddEvent(string(client.Received), "", message{Channel: m.Channel, Text: content.Text, Base64: content.Base64})
	if len(s.EventText) > backpressure.SmallBody {
		return s.Flush()
	}
	return nil
}
