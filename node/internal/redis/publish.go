package redis

import (
	"sync/atomic"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/script"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/token"
)

const (
	errAfterUncertainWrite = errreply.Unserved("ERR the message was not published, " +
		"because an earlier write of the pipeline has an unknown outcome")
	errTooManyMessages = errreply.Error(command.CodeTooLarge +
		" the messages of these scripts are too large in total; publish fewer at a time")
)

// outbox sends the messages of a connection.
type outbox struct {
	session *session
	// scriptBytes is the size of the messages of the pending scripts, which the engine runs.
	scriptBytes atomic.Int64
	sent        uint64 // counts the messages that have been sent, see session.writeCount
	// uncertainBefore is Pipeline.UncertainCount at the start of the batch.
	uncertainBefore uint64
}

// send starts to send the messages of a call, if it has any. The earlier commands must have run. The messages of a
// pipeline are in flight together.
func (o *outbox) send(c *call) {
	if c.Script != nil {
		o.sendForScript(c)
	}
	if c.Command.Publish == nil {
		return
	}
	if p, err := o.beginPublication(c.Command.Publish(c.Args)); err != nil {
		c.Reply = errreply.ForRead(err)
	} else {
		c.join = func() resp.Reply { return awaitPublication(p) }
	}
}

func (o *outbox) beginPublication(m pubsub.Message) (*pubsub.Publication, error) {
	if o.session.pipeline.UncertainCount() != o.uncertainBefore {
		return nil, errAfterUncertainWrite
	}
	// After a pause, the client may have disconnected and published the message elsewhere.
	if _, err := o.session.pipeline.BeginWrite(); err != nil {
		return nil, err
	}
	m.Scope = o.session.client.Grant.Prefix
	p, err := o.session.server.config.PubSub.Begin(m)
	if err == nil {
		o.sent++
	}
	return p, err
}

func awaitPublication(p *pubsub.Publication) resp.Reply {
	receivers, err := p.Wait()
	if err != nil {
		return errreply.ForWrite(err)
	}
	return resp.Number(int64(receivers))
}

// sendForScript starts to send the messages of a script that has run. If any of them fails, the
// reply of the script becomes an error, because a success would promise their delivery.
func (o *outbox) sendForScript(c *call) {
	reply := c.result()
	messages := c.Script.Messages
	if len(messages) == 0 {
		return
	}
	var publications []*pubsub.Publication
	var failure error
	for _, m := range messages {
		var p *pubsub.Publication
		if p, failure = o.beginPublication(m); failure != nil {
			break
		}
		publications = append(publications, p)
	}
	c.join = func() resp.Reply {
		for _, p := range publications {
			if _, err := p.Wait(); err != nil {
				failure = err
			}
		}
		if failure == nil {
			return reply
		}
		return resp.Unservedf("ERR the script has run, but its messages may not have been published: %s",
			errreply.Describe(failure))
	}
}

// checkScriptMessages returns the script.Call.Publish of a script. The number of receivers in the
// cluster is not known before the message is sent, so the reply counts those on this node.
func (o *outbox) checkScriptMessages() script.PublishFunc {
	denied := o.session.authorize(token.Write)
	scope := o.session.client.Grant.Prefix
	hub := o.session.server.config.PubSub
	type channel struct {
		kind pubsub.Kind
		name string
	}
	var counts map[channel]int // a script that runs again must repeat its choices
	var charged int64
	return func(m pubsub.Message, total int64) resp.Reply {
		m.Scope = scope
		if denied != nil {
			return errreply.ForRead(denied)
		}
		if err := hub.Check(m); err != nil {
			return errreply.ForRead(err)
		}
		if more := total - charged; more > 0 {
			if o.scriptBytes.Add(more) > o.session.server.maxCommand() {
				o.scriptBytes.Add(-more)
				return errTooManyMessages.Reply()
			}
			charged = total
		}
		key := channel{m.Kind, m.Channel}
		if counts == nil {
			counts = make(map[channel]int)
		}
		if _, isKnown := counts[key]; !isKnown {
			counts[key] = hub.CountLocal(m)
		}
		return resp.Number(int64(counts[key]))
	}
}
