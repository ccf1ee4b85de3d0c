package page

import (
	"bytes"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/longname"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
)

// A queryHandler serves a GET with the parameters of its query, and a formHandler a POST with the fields of its form.
type (
	queryHandler func(w *web.Response, r *http.Request, parameters map[string]string) error
	formHandler  func(w *web.Response, r *http.Request, fields url.Values) error
)

// Routes registers the routes of the web UI, each with its allowed parameters or the size limit of its form.
// Changing a value requires the same role as a PUT of its key.
func (p *Page) Routes(route web.HandleFunc) {
	get := func(role token.Role, path string, h queryHandler, allowed ...string) {
		route(path, role, func(w *web.Response, r *http.Request) error {
			parameters, err := web.ParseQuery(r, allowed...)
			if err != nil {
				return err
			}
			return h(w, r, parameters)
		}, http.MethodGet, http.MethodHead)
	}
	post := func(role token.Role, path string, h formHandler, limit int64) {
		route(path, role, func(w *web.Response, r *http.Request) error {
			fields, err := p.api.ReadForm(w, r, limit)
			if err != nil {
				return err
			}
			return h(w, r, fields)
		}, http.MethodPost)
	}
	get(token.Monitor, strings.TrimSuffix(api.PagePath, "/"), p.showPage, "key", "name")
	get(token.Monitor, sectionOverview, p.showPage, "key", "name")
	get(token.Monitor, api.LivePath, p.streamUpdates)
	get(token.Monitor, sectionDatabases, p.showDatabases)
	get(token.Monitor, sectionClients, p.showClients)
	get(token.Monitor, sectionEvents, p.showEvents, "level")
	get(token.Read, keysPath, p.showKeys, "db", "prefix", "after", "flat")
	get(token.Read, newPath, p.showNewKey, "prefix")
	get(token.Read, filePath, p.serveFile, "etag", "key")
	get(token.Read, editPath, p.showValue, "etag", "offset", "revision", "key")
	post(token.Write, editPath, p.submitValue, maxDraft)
	get(token.Read, deletePath, p.showDeletePrompt, "etag", "from", "key")
	post(token.Write, deletePath, p.deleteValue, maxForm)
	for _, name := range operationNames {
		get(token.Monitor, api.PagePath+name, p.showPrompt, "member")
		post(token.Admin, api.PagePath+name, p.runOperation, maxForm)
	}
	get(token.None, api.PagePath+"{asset}", serveAsset) // the page that asks for a token needs them too
}

// showPage serves the overview. If it has to look up a key, everything above the result is sent
// first, so that an unresponsive member delays only the result.
func (p *Page) showPage(w *web.Response, r *http.Request, parameters map[string]string) error {
	var findKey func() lookup
	if key, found := parameters["key"]; found {
		findKey = func() lookup { return p.inspectKey(w, r, key) }
	} else if name, found := parameters["name"]; found {
		findKey = func() lookup { return p.inspectName(w, r, name) }
	}
	state := p.loadState(r.Context(), w.Grant)
	state.Banner = p.newBanner(w, sectionOverview)
	setPageHeaders(w)
	w.WriteHeader(http.StatusOK)
	if r.Method == http.MethodHead {
		return nil
	}
	flush := func() { _ = http.NewResponseController(w).Flush() } // the next write has the same error
	_ = writePage(w, state, flush, findKey)                       // after an error the client is gone
	return nil
}

// inspectName is inspectKey for a name that the user has typed.
func (p *Page) inspectName(w *web.Response, r *http.Request, text string) lookup {
	key, err := parseName(text)
	if name := typedName(text); p.databaseOf(name) != token.NoDatabase {
		key, err = longname.KeyOf(name), nil
	}
	if err != nil {
		return lookup{Name: text, Error: describeError(err)}
	}
	return p.inspectKey(w, r, key)
}

// inspectKey returns each member's replica of key.
func (p *Page) inspectKey(w *web.Response, r *http.Request, key string) lookup {
	found, err := p.api.For(w.Grant).Inspect(r.Context(), key)
	if err != nil {
		return lookup{Name: displayRest("", errkind.Truncate(key)), Error: describeError(err)}
	}
	slices.SortStableFunc(found.Replicas, func(a, b client.Replica) int { return strings.Compare(a.Name, b.Name) })
	name := quoteName(p.wholeName(w, r, found.Key))
	return lookup{Inspection: found, Name: name, Conflict: p.findConflict(w, r, found.Key)}
}

// Show renders an error as HTML if the request is for the web UI and comes from a browser. It
// reports whether it did so.
func (p *Page) Show(w *web.Response, r *http.Request, problem wire.Problem, err error) bool {
	if !api.IsPage(r) || !web.WantsHTML(r) {
		return false
	}
	var b bytes.Buffer
	// The guard may have rejected the request, so the banner omits the name of the cluster.
	top := banner{Self: p.api.Name(), MayRead: w.Grant.Role != token.Monitor}
	render(&b, "dialog", dialog{Banner: top, Title: problem.Title, Text: []string{describeError(err)}})
	setPageHeaders(w)
	w.SendEarly(r, problem.Status, htmlType, b.Bytes())
	return true
}
