package redis

import (
	"fmt"

	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/token"
)

const (
	errNoAuth    = errreply.Error("NOAUTH Authentication required: send an access token as the password.")
	errWrongPass = errreply.Error("WRONGPASS invalid username-password pair: " +
		"the password must be an access token, and the username is ignored.")
)

// updateGrant looks up the connection's token again, because the tokens can change at any time.
//
// If the scope has moved to another database, the connection closes after the current batch. The client
// then reconnects and starts in the new database, instead of receiving NOPERM forever.
func (s *session) updateGrant() {
	old := s.client.Grant
	grant := s.server.grantOf(s.token)
	if grant == old {
		return
	}
	if grant.Role < old.Role || grant.Prefix != old.Prefix {
		s.transaction.poison() // its commands were authorized with the old grant
	}
	if grant.Prefix != "" && grant.Database() != s.client.Database {
		s.conn.Drain()
	}
	s.useGrant(grant)
}

// useGrant makes all further commands run with the given grant. No command may be pending.
func (s *session) useGrant(grant token.Grant) {
	s.subscriptions.checkGrant(grant)
	s.checkTracking(grant)
	s.checkMonitor(grant)
	s.dropGrant()
	s.releaseGrant = grant.Hold()
	s.client.Grant = grant
	s.tokenCheck = tokenCheck{}
	s.view = s.server.views.For(grant)
	s.pipeline.Configure(&s.view.pipeline)
	s.database.executor.Config = &s.view.executor
	s.requests.Limit = &s.view.requests
	s.readAhead.Limit = &s.view.readAhead
	s.watches.Limit = &s.view.watches
	s.conn.SetAuthenticated(grant.Role != token.None)
}

// dropGrant ends the use of the current grant, if there is one.
func (s *session) dropGrant() {
	if s.releaseGrant != nil {
		s.releaseGrant()
	}
	if s.stopWatching != nil {
		s.stopWatching()
		s.stopWatching = nil
	}
}

// watchGrant makes a revocation start a batch on a connection that only listens, so that updateGrant closes it.
func (s *session) watchGrant() {
	isTracking := s.tracker != nil || len(s.trackers.list()) > 0
	if s.stopWatching == nil && (s.subscriptions.IsSubscribed() || s.monitor.Load() != nil || isTracking) {
		s.stopWatching = s.client.Grant.OnRevoke(s.conn.WakeFeed)
	}
}

// authorize returns an error unless the connection has at least the given role.
func (s *session) authorize(need token.Role) error {
	switch role := s.client.Grant.Role; {
	case role >= need:
		return nil
	case role == token.None:
		return errNoAuth
	default:
		const format = "NOPERM this command requires a %s token, and the connection has a %s token"
		return errreply.Error(fmt.Sprintf(format, need, role))
	}
}

// Authenticate implements command.Session. A scoped token also selects its database.
func (s *session) Authenticate(password []byte) error {
	grant, err := s.confirmPassword(string(password))
	if err != nil {
		return err
	}
	if grant.Role == token.None {
		return errWrongPass
	}
	if !s.raw.Claim(s.server.config.Applications.For(grant)) {
		s.conn.Drain()
		return errTooManyClients
	}
	if s.server.config.LookupToken != nil { // otherwise any password is valid, however long
		s.token = string(password)
	}
	s.useGrant(grant)
	if grant.Prefix != "" {
		s.client.Database = grant.Database()
	}
	return nil
}

// CheckAuthenticated implements command.Session.
func (s *session) CheckAuthenticated() error { return s.authorize(token.Monitor) }
