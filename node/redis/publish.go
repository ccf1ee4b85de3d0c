package redis

import (
	"bytes"
	"sync/atomic"

	"github.com/protocol7/snakes/node/internal/pubsub"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/internal/executor"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/node/redis/script"
	"github.com/protocol7/snakes/node/token"
)

const (
	errAfterUncertainWrite = errreply.Error("ERR the message was not published, " +
		"because an earlier write of the pipeline has an unknown outcome")
	errTooManyMessages = errreply.Error(command.CodeTooLarge +
		" the messages of these scripts are too large in total; publish fewer at a time")
)

// outbox holds the commands that may publish, until the writes before them have been committed.
type outbox struct {
	entries []outgoing // in the order of the commands
	// scriptBytes is the size of the messages of scripts, which run concurrently.
	scriptBytes atomic.Int64
	sent        uint64 // counts the messages that have been sent, see session.writeCount
	// uncertainBefore is Executor.UncertainCount at the start of the batch.
	uncertainBefore uint64
}

// outgoing is a PUBLISH or a script.
type outgoing struct {
	call    *call
	scope   string
	message pubsub.Message // of PUBLISH
	// ofScript returns the messages of a script that has the given reply. It is nil for PUBLISH.
	ofScript func(reply resp.Reply) []pubsub.Message
}

// startPublish starts PUBLISH or SPUBLISH. The messages of a pipeline are in flight together.
func (s *session) startPublish(c *call) {
	entry := outgoing{call: c, scope: s.client.Grant.Prefix, message: c.cmd.Publish(c.args)}
	s.outbox.entries = append(s.outbox.entries, entry)
	if !s.transaction.isOpen() {
		s.sendOutbox()
	}
}

// expectMessages adds a script to the outbox.
func (s *session) expectMessages(c *call, plan *command.Plan) {
	if plan.Messages != nil {
		entry := outgoing{call: c, scope: s.client.Grant.Prefix, ofScript: plan.Messages}
		s.outbox.entries = append(s.outbox.entries, entry)
	}
}

// sendOutbox runs the pending commands, and then starts to send the messages. The result of each
// call waits for its messages.
func (s *session) sendOutbox() {
	s.executor.Run()
	for _, entry := range s.outbox.entries {
		if entry.ofScript != nil {
			s.sendForScript(entry)
			continue
		}
		c := entry.call
		if p, err := s.beginPublication(entry.scope, entry.message); err != nil {
			c.reply = errreply.ForRead(err)
		} else {
			c.join = func([]resp.Reply) resp.Reply { return awaitPublication(p) }
		}
	}
	s.outbox.reset()
}

// finishOutbox sends the messages of a transaction that has run. If the transaction has failed, only
// the scripts that were committed before the failure publish.
func (s *session) finishOutbox(outcome executor.Outcome) {
	if !outcome.Aborted && outcome.Failure.Kind != resp.Error {
		s.sendOutbox()
		return
	}
	for _, entry := range s.outbox.entries {
		if entry.ofScript == nil {
			entry.call.reply = executor.ErrSkipped.Reply()
		} else if !outcome.Aborted && s.transaction.watch == nil {
			s.sendForScript(entry)
		}
	}
	s.outbox.reset()
}

func (o *outbox) reset() {
	o.entries = nil
	o.scriptBytes.Store(0)
}

func (s *session) beginPublication(scope string, m pubsub.Message) (*pubsub.Publication, error) {
	if s.executor.UncertainCount() != s.outbox.uncertainBefore {
		return nil, errAfterUncertainWrite
	}
	// After a pause, the client may have disconnected and published the message elsewhere.
	if _, err := s.executor.BeginWrite(); err != nil {
		return nil, err
	}
	m.Scope = scope
	p, err := s.server.config.PubSub.Begin(m)
	if err == nil {
		s.outbox.sent++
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
func (s *session) sendForScript(entry outgoing) {
	reply := entry.call.result()
	messages := entry.ofScript(reply)
	if len(messages) == 0 {
		return
	}
	var publications []*pubsub.Publication
	var failure error
	for _, m := range messages {
		var p *pubsub.Publication
		if p, failure = s.beginPublication(entry.scope, m); failure != nil {
			break
		}
		publications = append(publications, p)
	}
	entry.call.join = func([]resp.Reply) resp.Reply {
		for _, p := range publications {
			if _, err := p.Wait(); err != nil {
				failure = err
			}
		}
		if failure == nil {
			return reply
		}
		return resp.Errorf("ERR the script has run, but its messages may not have been published: %s",
			errreply.Describe(failure))
	}
}

// checkScriptMessages returns the script.Call.Publish of a script. The number of receivers in the
// cluster is not known before the message is sent, so the reply counts those on this node.
func (s *session) checkScriptMessages() script.PublishFunc {
	denied := s.authorize(token.Write)
	scope := s.client.Grant.Prefix
	hub := s.server.config.PubSub
	type channel struct {
		kind pubsub.Kind
		name string
	}
	var counts map[channel]int // a resumed script must repeat its choices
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
			if s.outbox.scriptBytes.Add(more) > s.server.maxCommand() {
				s.outbox.scriptBytes.Add(-more)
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

// committedMessages returns the command.Plan.Messages of a script. The executor replaces the reply
// of a script with an error if the commit fails.
func committedMessages(call *script.Call) func(resp.Reply) []pubsub.Message {
	return func(reply resp.Reply) []pubsub.Message {
		if reply.Kind == resp.Error && !bytes.Equal(reply.Text, call.Reply.Text) {
			return nil
		}
		return call.Messages
	}
}
