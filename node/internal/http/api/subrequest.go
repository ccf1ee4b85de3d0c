package api

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
)

// SendSubRequest executes a key request on behalf of the web UI, which is handling the request
// parent. The subrequest is validated, counted and limited as if the client had sent it, but the
// caller must check that the client has the required role. target is the path with an optional
// query. The caller must close the response.
// The value of a paged collection is its root record; see [API.ReadCollection].
func (a *API) SendSubRequest(
	w *web.Response, parent *http.Request, method, target string, header http.Header, body []byte,
) *web.SubResponse {
	parent = parent.WithContext(context.WithValue(parent.Context(), wantsRoot{}, true))
	return w.ServeSubRequest(newSubRequest(parent, method, target, header), body, (*web.Response).Serve)
}

// ReadForm parses the body of r as a URL-encoded form of at most limit bytes.
func (a *API) ReadForm(w *web.Response, r *http.Request, limit int64) (url.Values, error) {
	body, err := w.Body(r, limit, a.Limits.Requests)
	if err != nil {
		return nil, err
	}
	fields, err := url.ParseQuery(string(body))
	if err != nil {
		return nil, errkind.Errorf(errkind.ErrBadParameter, "The body is not a valid form.")
	}
	return fields, nil
}

// newSubRequest returns a request from the client that sent parent. target is its path and query.
func newSubRequest(parent *http.Request, method, target string, header http.Header) *http.Request {
	r := parent.WithContext(parent.Context())
	path, query, _ := strings.Cut(target, "?")
	r.Method = method
	r.Header = header
	r.RequestURI = target
	r.URL = &url.URL{Path: path, RawQuery: query}
	return r
}
