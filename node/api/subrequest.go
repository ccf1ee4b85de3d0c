package api

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/web"
)

// SendSubRequest makes a request for keys on behalf of the operator's page, which received the
// request parent. It is checked, counted and limited as if the client had sent it. The caller has
// to check that the client may send it. target is the path, with a query or without. The caller
// closes the answer.
func (a *API) SendSubRequest(w *web.Response, parent *http.Request, method, target string, header http.Header, body []byte) *web.SubResponse {
	return w.ServeSubRequest(newSubRequest(parent, method, target, header), body, (*web.Response).Serve)
}

// ReadForm returns the fields of the form in the body of r, which has up to limit bytes.
func (a *API) ReadForm(w *web.Response, r *http.Request, limit int64) (url.Values, error) {
	body, err := w.Body(r, limit, a.requestMemory)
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
