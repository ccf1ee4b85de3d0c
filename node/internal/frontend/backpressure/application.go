package backpressure

import (
	"context"
	"sync"

	"github.com/protocol7/snakes/node/token"
)

// maxApplications bounds the registry, which otherwise grows each time the tokens change.
const maxApplications = 10 * token.MaxTokens

// Applications maps tokens to applications. The zero value is ready for use, and it is safe for
// concurrent use. A nil *Applications has only the nil Application.
type Applications struct {
	byToken sync.Map // from the identity of a grant to its *Application

	mu    sync.Mutex // guards count
	count int        // of byToken
}

// For returns the application that holds a grant. Tokens with the same name are one application,
// and each token without a name is its own. The result is nil if the grant cannot access keys.
func (s *Applications) For(grant token.Grant) *Application {
	if s == nil || grant.Role < token.Read {
		return nil
	}
	if grant.Name != "" {
		grant = token.Grant{Name: grant.Name}
	}
	if app, found := s.byToken.Load(grant); found {
		return app.(*Application)
	}
	return s.register(grant)
}

func (s *Applications) register(identity token.Grant) *Application {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.count == maxApplications {
		s.byToken.Clear() // an Application that is still in use keeps working
		s.count = 0
	}
	app, found := s.byToken.LoadOrStore(identity, new(Application))
	if !found {
		s.count++
	}
	return app.(*Application)
}

// Application is the clients that share a token name. Its address identifies their queues.
type Application struct {
	_ byte // values of size zero may share an address
}

type applicationKey struct{}

// WithApplication returns a context that carries app.
func WithApplication(ctx context.Context, app *Application) context.Context {
	if app == nil {
		return ctx
	}
	return context.WithValue(ctx, applicationKey{}, app)
}

// ApplicationOf returns the application that ctx carries, or nil.
func ApplicationOf(ctx context.Context) *Application {
	app, _ := ctx.Value(applicationKey{}).(*Application)
	return app
}
