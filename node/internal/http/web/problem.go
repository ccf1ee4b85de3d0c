package web

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/wire"
	"github.com/protocol7/snakes/replication"
)

// statuses maps each class of error to its HTTP status.
var statuses = [errkind.NumClasses]int{
	errkind.Invalid:            http.StatusBadRequest,
	errkind.Unauthenticated:    http.StatusUnauthorized,
	errkind.Forbidden:          http.StatusForbidden,
	errkind.NotFound:           http.StatusNotFound,
	errkind.BadMethod:          http.StatusMethodNotAllowed,
	errkind.Timeout:            http.StatusRequestTimeout,
	errkind.Conflict:           http.StatusConflict,
	errkind.Gone:               http.StatusGone,
	errkind.LengthRequired:     http.StatusLengthRequired,
	errkind.PreconditionFailed: http.StatusPreconditionFailed,
	errkind.TooLarge:           http.StatusRequestEntityTooLarge,
	errkind.Misdirected:        http.StatusMisdirectedRequest,
	errkind.Internal:           http.StatusInternalServerError,
	errkind.Unsupported:        http.StatusNotImplemented,
	errkind.Unavailable:        http.StatusServiceUnavailable,
	errkind.NoSpace:            http.StatusInsufficientStorage,
}

// Status returns the HTTP status of the response for err.
func Status(err error) int { return statuses[errkind.Of(err).Class] }

// newProblem returns the response body for a request that failed with err. The caller adds the node
// name and the request id.
func newProblem(err error, method string) wire.Problem {
	k := errkind.Of(err)
	p := wire.Problem{
		Type:   wire.TypePrefix + k.Code,
		Title:  k.Title,
		Status: statuses[k.Class],
		Detail: errkind.Detail(err),
	}
	// Only the quorum, overload, memory and timeout errors of writes have the field "written", and roster changes
	// that were proposed.
	isWrite := method == http.MethodPut || method == http.MethodDelete
	hasWritten := isWrite && (errors.Is(err, errkind.ErrOverloaded) || errors.Is(err, replication.ErrMemoryFull))
	hasWritten = hasWritten || errors.Is(err, errkind.ErrUnconfirmed)
	hasWritten = hasWritten || (isWrite || method == http.MethodPost) && errors.Is(err, context.DeadlineExceeded)
	hasWritten = hasWritten || errors.Is(err, membership.ErrNoMajority) && !errors.Is(err, membership.ErrMinority)
	if e, ok := errors.AsType[*replication.QuorumError](err); ok {
		p.QuorumFacts = &wire.QuorumFacts{Need: e.Need, Alive: e.Alive, Known: e.Known, Acks: e.Acks}
		hasWritten = hasWritten || e.Written != ""
	}
	if hasWritten {
		p.Written = false
		if errkind.MayHaveTakenEffect(err) {
			p.Written = string(replication.WrittenUnknown)
		}
	}
	return p
}

// EncodeLine returns v as one line of JSON.
func EncodeLine(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(err) // all values encoded here are structs of plain fields
	}
	return b.Bytes()
}
