package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
)

// partBytes is how much of the JSON of a paged collection one transaction produces. Other clients of
// the database wait for it.
const partBytes = 2 << 20

var errCollectionChanged = errors.New("the collection changed while it was being sent")

// readPagedFunc is the type of engine.Engine.ReadPaged.
type readPagedFunc = func(ctx context.Context, key string, read func(*collection.Paged)) replication.Result

// wantsRoot is the context key of a subrequest that receives the root record of a paged collection
// instead of its JSON.
type wantsRoot struct{}

// ReadCollection reads a key of a database for the client of w. If the key holds a paged
// collection, it calls read as Config.ReadPaged does.
func (a *API) ReadCollection(
	w *web.Response, r *http.Request, key string, read func(*collection.Paged),
) (result replication.Result) {
	if result.Err = a.For(w.Grant).policy.CheckRead(key); result.Err != nil {
		return result
	}
	err := w.WithReadLimit(r.Context(), a.Limits.Reads, partBytes, func() error {
		result = a.ReadPaged(r.Context(), key, read)
		return result.Err
	})
	result.Err = err
	return result
}

// readPart returns a record with the JSON of a paged collection from a position on, and the position
// of the next part, or 0 if there is none. Any other value is returned whole. It overwrites buffer.
func (a *API) readPart(
	w *web.Response, r *http.Request, key string, from int, buffer []byte,
) (result replication.Result, next int) {
	result = a.ReadCollection(w, r, key, func(p *collection.Paged) {
		buffer, next = p.AppendJSON(buffer[:0], from, partBytes)
	})
	if result.Err != nil || !collection.IsPaged(result.Record.ContentType) {
		return result, 0
	}
	result.Record.ContentType = collection.TypeOf(result.Record.ContentType).ContentType()
	result.Record.Value = buffer
	return result, next
}

// readFirstPart reserves the memory for sending the collection with the given root, and reads its
// first part. The result may be newer than root.
func (a *API) readFirstPart(w *web.Response, r *http.Request, root replication.Record) (replication.Result, int) {
	p, err := collection.Open(collection.TypeOf(root.ContentType), root.Value, nil)
	if err == nil {
		largestPart := partBytes + max(a.MaxValue, a.LargestValue)
		err = w.ReserveMemory(r.Context(), a.Limits.Responses, 2*min(p.Bytes(), largestPart))
	}
	if err != nil {
		return replication.Result{Err: err}, 0
	}
	result, next := a.readPart(w, r, root.Key, 0, nil)
	if _, isBuffered := w.Unwrap().(*web.SubResponse); isBuffered && next > 0 {
		result.Err = errkind.Errorf(errkind.ErrTooLarge,
			"The collection is too large for a batch. Read it with a separate GET request.")
	}
	return result, next
}

// SendCollection responds with the JSON of the paged collection that has the given root record.
func (a *API) SendCollection(w *web.Response, r *http.Request, root replication.Record) error {
	result, next := a.readFirstPart(w, r, root)
	if result.Err == nil {
		a.sendParts(w, r, result.Record, next)
	}
	return result.Err
}

// sendParts sends a value that continues at the position next, unless that is 0. All parts must have the
// same version. Otherwise it aborts the connection, so that the client does not accept the response.
func (a *API) sendParts(w *web.Response, r *http.Request, first replication.Record, next int) {
	if next == 0 {
		sendValue(w, r, first)
		return
	}
	forbidEmbedding(w, first.ContentType)
	w.StartStreaming(first.ContentType)
	if r.Method == http.MethodHead {
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer w.Grant.OnRevoke(cancel)()
	out := w.Writer()
	part := replication.Result{Record: first}
	_, err := out.Write(first.Value)
	for err == nil && next > 0 {
		part, next = a.readPart(w, r, first.Key, next, part.Record.Value)
		switch err = errors.Join(part.Err, ctx.Err()); {
		case err != nil:
		case !part.Record.Version.IsSameWrite(first.Version):
			err = errCollectionChanged
		default:
			_, err = out.Write(part.Record.Value)
		}
	}
	if err != nil {
		w.Err = err
		panic(http.ErrAbortHandler)
	}
	out.ClearDeadline()
}
