package page

import (
	"bytes"
	"context"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
)

const htmlType = "text/html; charset=utf-8"

// Page is the web UI of one node. It is safe for concurrent use.
type Page struct {
	api     *api.API
	views   *viewCache
	history history

	frameLock  chan struct{}         // guards lastFrames; a channel, so that waiting can be cancelled
	lastFrames map[token.Grant]frame // by the grant that they were rendered for
}

// New returns the web UI for the node that a serves. fetchView fetches the view of the member with
// the given ID.
func New(a *api.API, fetchView func(ctx context.Context, id string) (client.Members, error)) *Page {
	return &Page{
		api:        a,
		views:      newViewCache(fetchView),
		frameLock:  make(chan struct{}, 1),
		lastFrames: make(map[token.Grant]frame),
	}
}

// Close cancels the requests to other members and waits for them.
func (p *Page) Close() { p.views.close() }

// setPageHeaders sets the headers of every page.
func setPageHeaders(w *web.Response) {
	h := w.Header()
	h.Set("Content-Type", htmlType)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Security-Policy", policy)
	// This node's guard checks the referrer. Other members do not need it.
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

// sendPage renders a template with data and sends the result.
func sendPage(w *web.Response, status int, template string, data any) error {
	var b bytes.Buffer
	render(&b, template, data)
	setPageHeaders(w)
	return w.Send(status, htmlType, b.Bytes())
}

// frame is a snapshot of the rendered overview.
type frame struct {
	at                 time.Time
	title, icon, class string
	parts              map[string]string // by id
}
