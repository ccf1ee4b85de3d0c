package sentinel

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

const (
	// probeTimeout is how long the master has to respond. It is probed twice before it is replaced:
	// first by one node, and then by all.
	probeTimeout = 500 * time.Millisecond
	// surveyTimeout is how long the other members have to respond. It includes their probe.
	surveyTimeout = 2 * probeTimeout
)

// ErrBadMessage is wrapped by the error for a message that cannot be decoded.
var ErrBadMessage = errors.New("invalid Sentinel message")

// choice is the result of an election. The zero value means that there has been none.
type choice struct {
	Epoch uint64 `json:"epoch"`
	// ID and Term identify the master and the term for which it was elected.
	ID   string `json:"id"`
	Term uint64 `json:"term"`
	// Replaced is the term of the previous master.
	Replaced uint64 `json:"replaced"`
}

// supersedes orders choices totally, so that concurrent elections have one winner.
func (c choice) supersedes(old choice) bool {
	return cmp.Or(cmp.Compare(c.Epoch, old.Epoch), cmp.Compare(c.ID, old.ID), cmp.Compare(c.Term, old.Term)) > 0
}

// status is a node's report about itself. The zero value means that it did not respond.
type status struct {
	Health    Health        `json:"health"`
	Term      uint64        `json:"term"`
	Seniority time.Duration `json:"seniority"`
	// Distance and IsSettled are the results of Config.Distance.
	Distance  time.Duration `json:"distance,omitempty"`
	IsSettled bool          `json:"settled,omitempty"`
	// WasSlow is set if the node has recently stepped down as a slow master.
	WasSlow bool `json:"was_slow,omitempty"`
}

// request is the only message between Electors.
type request struct {
	Choice choice `json:"choice"`
	// Probe makes the receiver probe the master on behalf of the sender.
	Probe bool `json:"probe,omitempty"`
	// IsSlow reports to the master that the sender finds it slow.
	IsSlow bool `json:"slow,omitempty"`
}

// response is the response to a request.
type response struct {
	// Choice is the receiver's choice after it has merged the sender's.
	Choice choice `json:"choice"`
	Self   status `json:"self"`
	// Master is the result of the probe.
	Master status `json:"master,omitzero"`
}

// HandleMessage responds to a message from the Elector of another node.
func (e *Elector) HandleMessage(ctx context.Context, message []byte) ([]byte, error) {
	var req request
	if err := json.Unmarshal(message, &req); err != nil {
		return nil, fmt.Errorf("%w: %w: %w", errkind.ErrBadMessage, ErrBadMessage, err)
	}
	res, err := e.respond(ctx, req)
	if err != nil {
		return nil, err
	}
	return json.Marshal(res)
}

func (e *Elector) respond(ctx context.Context, req request) (res response, err error) {
	chosen := e.merge(req.Choice)
	if req.IsSlow {
		e.reportedTerm.Store(req.Choice.Term)
	}
	if req.Probe && chosen == req.Choice && chosen.ID != e.cfg.Self {
		res.Master = e.probe(ctx, e.cfg.Members(), chosen)
	}
	res.Self, err = e.ownStatus(ctx)
	res.Choice = e.current()
	return res, err
}

// exchange sends req to a member, which may be this node, and merges the choice in the response.
func (e *Elector) exchange(
	ctx context.Context, id string, req request, timeout time.Duration,
) (res response, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if id == e.cfg.Self {
		return e.respond(ctx, request{Choice: req.Choice})
	}
	message, _ := json.Marshal(req) // cannot fail: only numbers, strings and booleans
	message, err = e.cfg.Send(ctx, id, message)
	if err != nil {
		return response{}, err
	}
	if err := json.Unmarshal(message, &res); err != nil {
		return response{}, fmt.Errorf("%w: %w", ErrBadMessage, err)
	}
	e.merge(res.Choice)
	return res, nil
}

// probe returns the status of the chosen master, which is zero if it does not respond.
func (e *Elector) probe(ctx context.Context, members []Member, chosen choice) status {
	if m := find(members, chosen.ID); !m.Live {
		return status{}
	}
	res, _ := e.exchange(ctx, chosen.ID, request{Choice: chosen}, probeTimeout) // zero after an error
	return res.Self
}

// find returns the member with the given id, or the zero Member.
func find(members []Member, id string) Member {
	if i := slices.IndexFunc(members, func(m Member) bool { return m.ID == id }); i >= 0 {
		return members[i]
	}
	return Member{}
}
