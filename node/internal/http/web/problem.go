package web

import (
	"context"
	"errors"
	"net/http"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/replication"
)

// newProblem returns the response body for a request that failed with err. The caller adds the node
// name and the request id.
func newProblem(err error, method string) wire.Problem {
	k := errkind.Of(err)
	p := wire.Problem{
		Type:   wire.TypePrefix + k.Code,
		Title:  k.Title,
		Status: errkind.HTTPStatus(err),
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
