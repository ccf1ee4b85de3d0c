package txrun

import (
	"bytes"
	"slices"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/token"
)

// The messages of a forwarded script return with its result, and the client's node publishes them. They are the
// final fields:
//
//	request: whether the node has subscribers; absent unless scripts may publish
//	result:  for each message: index of the call, kind, channel, payload

// appendPublishing ends the request of a transaction.
func (t *transaction) appendPublishing(b []byte) []byte {
	e := t.executor
	isScript := func(c *pipeline.Call) bool { return c.Script != nil }
	if !slices.ContainsFunc(t.calls, isScript) || !e.PubSub.IsAvailable() {
		return b
	}
	return fields.AppendFlags(b, e.PubSub.HasSubscribers())
}

// allowPublishing lets the scripts among forwarded calls publish. The client's node repeats a rejected script, and
// reports the cause.
func (c *Config) allowPublishing(calls []*pipeline.Call, hasSubscribers bool) {
	publish := func(m pubsub.Message, total int64) resp.Reply {
		if c.Policy.Grant.Role < token.Write || total > engine.MaxPortableBytes || c.PubSub.Check(m) != nil {
			return resp.Errorf("ERR %v", errNeedsEnv)
		}
		return resp.Number(0)
	}
	for _, call := range calls {
		if call != nil && call.Script != nil {
			call.Script.Publish = publish
			call.Script.HasUnknownReceivers = hasSubscribers
		}
	}
}

// appendMessages ends the result of a transaction.
func (t *transaction) appendMessages(b []byte) []byte {
	for i, c := range t.calls {
		if c.Script == nil {
			continue
		}
		for _, m := range c.Script.Messages {
			t.isVital = true
			b = fields.Append(fields.Append(fields.AppendNumbers(b, uint64(i), uint64(m.Kind)), m.Channel), m.Payload)
		}
		c.Script.Messages = nil // WATCH may prevent the next run
	}
	return b
}

// readMessages is the inverse of appendMessages. It returns the size of the messages.
func (t *transaction) readMessages(r *fields.Reader) (size int64) {
	for len(r.Rest()) > 0 {
		i := r.Number()
		m := pubsub.Message{Kind: pubsub.Kind(r.Number()), Channel: string(r.Bytes()), Payload: bytes.Clone(r.Bytes())}
		if i >= uint64(len(t.calls)) || t.calls[i].Script == nil {
			r.Fail()
			break
		}
		script := t.calls[i].Script
		script.Messages = append(script.Messages, m)
		size += m.Size()
	}
	return size
}
