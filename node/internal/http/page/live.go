package page

import (
	"bytes"
	"context"
	"maps"
	"net/http"
	"time"

	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
)

const (
	updateInterval    = 2 * time.Second        // between updates of an open page
	minUpdateInterval = 500 * time.Millisecond // between updates when events happen
)

// currentFrame returns a frame that is at most maxAge old. Only one request at a time renders a
// frame, and the others reuse it. All viewers without a scope share one frame. It returns false if
// ctx is done first.
func (p *Page) currentFrame(ctx context.Context, viewer token.Grant, maxAge time.Duration) (frame, bool) {
	if viewer.Prefix == "" {
		viewer = token.Grant{Role: token.Read}
	}
	select {
	case p.frameLock <- struct{}{}:
	case <-ctx.Done():
		return frame{}, false
	}
	defer func() { <-p.frameLock }()
	maps.DeleteFunc(p.lastFrames, func(_ token.Grant, f frame) bool { return time.Since(f.at) > updateInterval })
	if time.Since(p.lastFrames[viewer].at) > maxAge {
		s := p.loadState(ctx, viewer)
		word := headline(s.Verdict)
		p.lastFrames[viewer] = frame{
			at:    s.Now,
			title: windowTitle(s),
			icon:  assetPath(iconName(word)),
			class: className(word),
			parts: renderParts(s),
		}
	}
	return p.lastFrames[viewer], true
}

// liveUpdate is a message to an open page. page.js reads it.
type liveUpdate struct {
	Build string            `json:"build"` // a change makes the script reload the page
	Title string            `json:"title"`
	Icon  string            `json:"icon"`
	Class string            `json:"class"`
	Stamp string            `json:"stamp"`
	Clock string            `json:"clock"`
	Parts map[string]string `json:"parts"` // only the parts that have changed
}

// streamUpdates sends updates to an open page as long as it is open.
func (p *Page) streamUpdates(w *web.Response, r *http.Request, _ map[string]string) error {
	s, ctx, done := w.Stream(r)
	defer done()
	if r.Method == http.MethodHead {
		return nil
	}
	s.AddField("retry", "1000") // milliseconds
	var sent map[string]string
	// The first frame is always new, because an existing one may be older than the page that it updates.
	for maxAge := time.Duration(0); ctx.Err() == nil; maxAge = p.awaitUpdate(ctx) {
		f, ok := p.currentFrame(ctx, w.Grant, maxAge)
		if !ok {
			return nil
		}
		parts := p.partsFor(w.Grant, f)
		changed := maps.Clone(parts)
		maps.DeleteFunc(changed, func(id, text string) bool { return sent[id] == text })
		sent = parts
		s.AddEvent("page", "", liveUpdate{
			build(), f.title, f.icon, f.class, f.at.UTC().Format(time.RFC3339), formatClock(f.at), changed,
		})
		if s.Flush() != nil {
			return nil // the client is gone
		}
	}
	return nil
}

// partsFor returns the parts of f as the holder of grant may see them. The shared frame is rendered
// for users who may read all keys, and events can contain key names.
func (p *Page) partsFor(grant token.Grant, f frame) map[string]string {
	if grant.ReachesAll() {
		return f.parts
	}
	var b bytes.Buffer
	render(&b, "events", state{Now: f.at, Events: p.latestEvents(grant, maxEvents)})
	parts := maps.Clone(f.parts)
	parts["events"] = b.String()
	return parts
}

// awaitUpdate waits until an open page needs an update, and returns the maximum age of its frame.
// It returns 0 if ctx is done.
func (p *Page) awaitUpdate(ctx context.Context) (maxAge time.Duration) {
	_, changed := p.api.Events.After(^uint64(0))
	soon := time.After(minUpdateInterval)
	later := time.After(updateInterval)
	select {
	case <-ctx.Done():
		return 0
	case <-later:
		return updateInterval / 2
	case <-changed:
	}
	select {
	case <-ctx.Done():
		return 0
	case <-soon:
		return minUpdateInterval / 2
	}
}
