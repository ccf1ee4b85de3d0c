package redis

import (
	"github.com/protocol7/snakes/node/internal/service/keyevents"
	"github.com/protocol7/snakes/node/token"
)

// KeyEvents implements command.Session.
func (s *session) KeyEvents() keyevents.Flags {
	return s.server.config.KeyEvents.Flags(s.client.Grant.Prefix)
}

// EnableKeyEvents implements command.Session. The read role suffices, because it changes no key and
// applications that only follow keys send it.
func (s *session) EnableKeyEvents(flags keyevents.Flags) error {
	if err := s.authorize(token.Read); err != nil {
		return err
	}
	if err := s.confirmToken(); err != nil {
		return err
	}
	ctx, err := s.pipeline.BeginWrite()
	if err != nil {
		return err
	}
	return s.server.config.KeyEvents.Enable(ctx, s.client.Grant, flags)
}
