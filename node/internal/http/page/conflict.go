package page

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
)

// conflict holds all values of a key that has a conflict.
type conflict struct {
	client.Values
	MayWrite bool // the user may choose another value
}

// Excerpt returns the beginning of a value as lists show it.
func (c *conflict) Excerpt(v client.ConflictValue) string {
	if v.Deleted {
		return "(deleted)"
	}
	content := v.Content.Value()
	if content == nil { // the value is too large for the response
		return v.Type
	}
	return parseValue(content.Data, content.ContentType, 0).Excerpt()
}

// findConflict returns all values of key, or nil if none conflict or if that is unknown.
func (p *Page) findConflict(w *web.Response, r *http.Request, key string) *conflict {
	if p.api.Coordinator.ConflictStats().Keys == 0 {
		return nil
	}
	response := p.api.SendSubRequest(w, r, http.MethodGet, api.ConflictsPath+"/"+key, make(http.Header), nil)
	defer response.Close()
	found := &conflict{MayWrite: mayWrite(w)}
	if response.Err != nil || json.Unmarshal(response.Body, &found.Values) != nil {
		return nil
	}
	for _, v := range found.Values.Values {
		if !v.Current {
			return found
		}
	}
	return nil
}

// pickValue makes a conflicting value the current one, if the key still has the values that the
// user saw.
func (p *Page) pickValue(w *web.Response, r *http.Request, key string, fields url.Values) error {
	path := api.ConflictsPath + "/" + key + "?" + url.Values{"etag": {fields.Get("pick")}}.Encode()
	picked := p.api.SendSubRequest(w, r, http.MethodGet, path, make(http.Header), nil)
	defer picked.Close()
	if errors.Is(picked.Err, replication.ErrNotFound) {
		return p.showResolved(w, key)
	}
	if picked.Err != nil {
		return picked.Err
	}
	header := http.Header{"Content-Type": {picked.Header().Get("Content-Type")}, "If-Match": {fields.Get("etag")}}
	target := "/" + key
	if expiry, err := http.ParseTime(picked.Header().Get("Expires")); err == nil {
		target += "?ttl=" + max(client.MinTTL, time.Until(expiry)).String()
	}
	put := p.api.SendSubRequest(w, r, http.MethodPut, target, header, picked.Body)
	defer put.Close()
	if errors.Is(put.Err, errkind.ErrPrecondition) && p.hasValue(w, r, key, picked) {
		return p.showResolved(w, key)
	}
	if put.Err != nil {
		return put.Err
	}
	return p.sendResult(w, "Done", "This is now the current value. The conflicting values were deleted.",
		valuePath(key))
}

// hasValue reports whether the current value of key is the one in response.
func (p *Page) hasValue(w *web.Response, r *http.Request, key string, response *web.SubResponse) bool {
	current := p.api.SendSubRequest(w, r, http.MethodGet, "/"+key, make(http.Header), nil)
	defer current.Close()
	sameType := current.Header().Get("Content-Type") == response.Header().Get("Content-Type")
	return current.Err == nil && sameType && bytes.Equal(current.Body, response.Body)
}

// showResolved reports that the conflict was already resolved, by another client or by an earlier
// submission of the same form.
func (p *Page) showResolved(w *web.Response, key string) error {
	return p.sendResult(w, "Already resolved",
		"This conflict has already been resolved. Go back to see the current value.", valuePath(key))
}
