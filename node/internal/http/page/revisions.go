package page

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/url"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/web"
)

// revisionList is the history on the page of a key.
type revisionList struct {
	client.KeyHistory
	Error string // why it cannot be read
}

// listRevisions returns the revisions of a key. There are none if its history is off.
func (p *Page) listRevisions(w *web.Response, r *http.Request, key string) (list revisionList) {
	response := p.api.SendSubRequest(w, r, http.MethodGet, api.HistoryPath+"/"+key, make(http.Header), nil)
	defer response.Close()
	err := response.Err
	if err == nil {
		err = json.Unmarshal(response.Body, &list.KeyHistory)
	}
	if err != nil {
		list.Error = "The history cannot be read. " + describeError(err)
	}
	return list
}

// readRevision requests the value of a revision. The caller must close the response.
func (p *Page) readRevision(w *web.Response, r *http.Request, key, etag string) *web.SubResponse {
	path := api.HistoryPath + "/" + key + "?" + url.Values{"etag": {etag}}.Encode()
	return p.api.SendSubRequest(w, r, http.MethodGet, path, make(http.Header), nil)
}

// revisionPage shows an earlier value, and offers to restore it.
type revisionPage struct {
	dialog
	Value    *value
	Revision string // its ETag
	MayWrite bool
}

// showRevision serves an earlier value. The parameter "etag" identifies the current value that the user has seen.
func (p *Page) showRevision(w *web.Response, r *http.Request, key string, parameters map[string]string) error {
	response := p.readRevision(w, r, key, parameters["revision"])
	defer response.Close()
	if response.Err != nil {
		return response.Err
	}
	page := revisionPage{
		dialog:   p.newDialog(w, sectionKeys, "Earlier value of "+displayName(key)),
		Value:    parseValue(response.Body, "", 0), // as text or bytes, whatever its type
		Revision: parameters["revision"],
		MayWrite: mayWrite(w),
	}
	page.Value.ContentType = response.Header().Get("Content-Type")
	page.Key = key
	page.ETag = parameters["etag"]
	page.Back = valuePath(key)
	return sendPage(w, http.StatusOK, "revision", page)
}

// restoreRevision writes an earlier value again, unless the key has changed since the user saw it.
func (p *Page) restoreRevision(w *web.Response, r *http.Request, key string, fields url.Values) error {
	earlier := p.readRevision(w, r, key, fields.Get("revision"))
	defer earlier.Close()
	if earlier.Err != nil {
		return earlier.Err
	}
	d := draft{Type: earlier.Header().Get("Content-Type"), ETag: fields.Get("etag")}
	put := p.api.SendSubRequest(w, r, http.MethodPut, "/"+key, d.headers(), earlier.Body)
	defer put.Close()
	switch {
	case put.Err == nil:
	case !errors.Is(put.Err, errkind.ErrPrecondition):
		return put.Err
	case !p.hasValue(w, r, key, earlier): // otherwise the form was submitted twice
		return errkind.Errorf(errkind.ErrPrecondition,
			"This key was changed since you opened it, so nothing was restored. Open the key again to see its value.")
	}
	return p.sendResult(w, "Restored", "The earlier value is now the current value.", valuePath(key))
}
