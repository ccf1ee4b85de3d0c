package script

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/lua"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
)

// sourceInterval is how often EVALSHA is forwarded with the source of its script. An owner that lacks the script
// hands the calls back until then.
const sourceInterval = 100 * time.Millisecond

var (
	errNotForwarded = errors.New("the forwarded script is unknown or invalid")
	errNeedsNode    = errors.New("the script must run on the node of its client")
)

// SourceToForward returns the source that should accompany a forwarded EVALSHA, which is usually empty.
func (c *Call) SourceToForward() string {
	now := int64(time.Since(c.engine.started)) + int64(sourceInterval)
	last := c.script.forwardedAt.Load()
	if now-last < int64(sourceInterval) || !c.script.forwardedAt.CompareAndSwap(last, now) {
		return ""
	}
	return c.script.source
}

// ParseForwarded is Parse for a command that another node has forwarded, with the result of its SourceToForward. The
// script enters only the cache of forwarded ones. The call aborts if it inspects the node. It can
// publish if the caller sets Call.Publish.
func (e *Engine) ParseForwarded(ctx context.Context, args [][]byte, source []byte) (*Call, error) {
	cmd, _ := command.Find(args[0])
	keys, problem := command.CountedKeys(args)
	if problem.Kind != 0 {
		return nil, errNotForwarded
	}
	c := e.newCall(args, keys)
	c.isForwarded = true
	hash := ""
	if cmd.Has(command.ByHash) {
		hash = strings.ToLower(string(args[1]))
	} else {
		source = args[1]
		hash = hashOf(source)
	}
	if c.script = cmp.Or(e.forwarded.get(hash), e.find(hash)); c.script != nil {
		c.program, _ = e.compile(ctx, c.script) // the client's node reports any problem
	} else if len(source) > 0 {
		c.script, c.program, _ = e.register(ctx, source, &e.forwarded)
	}
	if c.program == nil || c.script.hash != hash {
		return nil, errNotForwarded
	}
	c.ReadOnly = cmd.Flags&command.ReadOnly != 0 || c.script.readOnly
	return c, nil
}

// publishForwarded is publish for a forwarded call. It aborts the run if the script could see another reply than on the
// node of its client.
func (s *session) publishForwarded(m *lua.Machine, message pubsub.Message, isReplyUsed bool) resp.Reply {
	if s.Publish == nil || s.HasUnknownReceivers && isReplyUsed {
		s.abort(m, errNeedsNode)
	}
	reply := s.publish(message)
	if reply.Kind == resp.Error {
		s.abort(m, errNeedsNode)
	}
	return reply
}
