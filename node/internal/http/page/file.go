package page

import (
	"mime"
	"net/http"
	"net/url"
	"strings"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
)

// serveFile serves a value for image elements and for downloads. The headers keep browsers from
// showing it as a page or running it.
func (p *Page) serveFile(w *web.Response, r *http.Request, parameters map[string]string) error {
	key, err := parseKey(parameters["key"])
	if err != nil {
		return err
	}
	response := p.api.SendSubRequest(w, r, http.MethodGet, "/"+key, make(http.Header), nil)
	defer response.Close()
	if response.Err != nil {
		return response.Err
	}
	contentType := response.Header().Get("Content-Type")
	if !isImageType(contentType) {
		contentType = "application/octet-stream"
	}
	name, err := url.PathUnescape(key[strings.LastIndexByte(key, '/')+1:])
	if err != nil {
		return err // impossible: ParseKey has checked the key
	}
	h := w.Header()
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	h.Set("Content-Security-Policy", "default-src 'none'; sandbox")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	if stored := response.Header().Get("Content-Type"); collection.IsPaged(stored) {
		return p.api.SendCollection(w, r, replication.Record{Key: key, ContentType: stored, Value: response.Body})
	}
	return w.Send(http.StatusOK, contentType, response.Body)
}
