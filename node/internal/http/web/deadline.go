package web

import (
	"net/http"

	"github.com/protocol7/snakes/replication"
)

// mayWrite reports whether r may be a client's write. Writes between nodes already have a version, so
// they are harmless at any time.
func mayWrite(r *http.Request) bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions:
		return false
	}
	return !IsPeer(r)
}

// startDeadline adds the deadline of a write to the context of r, in place. It fails if the client has
// abandoned the request, see [replication.StartRequest].
//
// It is called after the headers have been read, and again after the body. An upload may take longer
// than the deadline, and a disconnect is visible only behind the end of the body.
func (w *Response) startDeadline(r *http.Request) error {
	if !mayWrite(r) {
		return nil
	}
	ctx, err := replication.StartRequest(r.Context(), w.conn)
	*r = *r.WithContext(ctx)
	return err
}

// startStep is startDeadline for a subrequest, which is one step of the request that contains it.
func startStep(r *http.Request) error {
	if !mayWrite(r) {
		return nil
	}
	ctx, err := replication.NextStep(r.Context())
	*r = *r.WithContext(ctx)
	return err
}
