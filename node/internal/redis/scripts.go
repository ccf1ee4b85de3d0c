package redis

import (
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/script"
)

// HandleScriptQuery responds to a request that another node has sent through Config.ScriptPeers.
func (s *Server) HandleScriptQuery(request []byte) ([]byte, error) {
	return s.scripts.HandlePeer(request)
}

// Script implements command.Session.
func (s *session) Script(args [][]byte) resp.Reply {
	return s.server.scripts.Script(s.view.scriptContext, args)
}

// parseScript returns the call for EVAL or one of its variants, or nil and an error reply.
func (s *session) parseScript(args [][]byte) (*script.Call, resp.Reply) {
	s.missingScripts.Advance(s.raw.Received.Load())
	call, problem := s.server.scripts.Parse(s.view.scriptContext, args, &s.missingScripts)
	if call != nil {
		call.Publish = s.outbox.checkScriptMessages()
		call.Inspector = inspector{s.server, s.client.Grant}
	}
	return call, problem
}
