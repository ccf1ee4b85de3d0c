package pubsub

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

// The subjects of queries.
const (
	askPositions = "positions"
	askCounts    = "counts"
	askNames     = "names"
)

// maxCounted limits the channels of one call of Count.
const maxCounted = 10_000

// query is a request for the state of another node. It is encoded as JSON, so names are byte
// slices, which need not be valid UTF-8.
type query struct {
	Subject string `json:"subject"`
	Kind    Kind   `json:"kind,omitempty"`
	Scope   string `json:"scope,omitempty"`
	// Names are the channels to count.
	Names [][]byte `json:"names,omitempty"`
	// Pattern selects the names to list.
	Pattern []byte `json:"pattern,omitempty"`
}

// answer is the response to a query.
type answer struct {
	Positions map[uint64]uint64 `json:"positions,omitempty"`
	Uptime    time.Duration     `json:"uptime,omitempty"`
	Counts    []int             `json:"counts,omitempty"`
	Names     [][]byte          `json:"names,omitempty"`

	from    string
	arrived time.Time
}

// HandleQuery responds to a query from another node.
func (h *Hub) HandleQuery(ctx context.Context, request []byte) ([]byte, error) {
	var q query
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, fmt.Errorf("%w: %w", errkind.ErrBadMessage, err)
	}
	a, err := h.answer(ctx, q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}

func (h *Hub) answer(ctx context.Context, q query) (a answer, err error) {
	switch {
	case q.Kind > Pattern || len(q.Pattern) > MaxPattern:
	case q.Subject == askPositions:
		return answer{Positions: h.positions(), Uptime: time.Since(h.started)}, nil
	case q.Subject == askCounts:
		return answer{Counts: h.localCounts(q.Scope, q.Kind, q.Names)}, nil
	case q.Subject == askNames:
		matches := h.cfg.Compile(string(q.Pattern))
		unlimited := int64(math.MaxInt64) // ctx limits this work, which holds no lock
		for _, name := range h.localNames(q.Scope, q.Kind) {
			if err := ctx.Err(); err != nil {
				return answer{}, err
			}
			if matches(name, &unlimited) {
				a.Names = append(a.Names, []byte(name))
			}
		}
		return a, nil
	}
	return a, fmt.Errorf("%w: invalid pub/sub query", errkind.ErrBadMessage)
}

// ask sends q to a peer. After an error it returns the zero answer.
func (h *Hub) ask(ctx context.Context, id string, q query) (a answer) {
	request, _ := json.Marshal(q) // cannot fail: only numbers and strings
	response, err := h.cfg.SendQuery(ctx, id, request)
	a.arrived = time.Now()
	if err != nil || json.Unmarshal(response, &a) != nil || len(a.Counts) != len(q.Names) {
		return answer{}
	}
	a.from = id
	return a
}

// askPeers sends q to the given peers, and returns the answers that arrive within timeout.
func (h *Hub) askPeers(ctx context.Context, peers []string, q query, timeout time.Duration) []answer {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answers := make([]answer, len(peers))
	var asking sync.WaitGroup
	for i, id := range peers {
		asking.Go(func() { answers[i] = h.ask(ctx, id, q) })
	}
	asking.Wait()
	return slices.DeleteFunc(answers, func(a answer) bool { return a.from == "" })
}

// askAll returns the answers of this node and its peers, or an error if they are not a quorum.
func (h *Hub) askAll(q query, timeout time.Duration) ([]answer, error) {
	view := h.cfg.View()
	if err := h.checkAvailable(view); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(h.ctx, timeout)
	defer cancel()
	own, err := h.answer(ctx, q)
	if err != nil {
		return nil, err
	}
	answers := h.askPeers(h.ctx, slices.Concat(view.Peers, view.Replicas), q, timeout)
	var ids []string
	for _, a := range answers {
		ids = append(ids, a.from)
	}
	if !h.cfg.View().isQuorum(h.cfg.Self, ids) {
		return nil, errNoQuorum
	}
	return append(answers, own), nil
}

// Count returns the number of subscribers of each channel on all nodes that respond.
func (h *Hub) Count(scope string, kind Kind, channels [][]byte) ([]int, error) {
	if err := checkCounted(kind, channels); err != nil {
		return nil, err
	}
	answers, err := h.askAll(query{Subject: askCounts, Scope: scope, Kind: kind, Names: channels}, patience)
	if err != nil {
		return nil, err
	}
	counts := make([]int, len(channels))
	for _, a := range answers {
		for i, count := range a.Counts {
			counts[i] += count
		}
	}
	return counts, nil
}

// List returns the sorted names of a kind that match pattern and have subscribers on any node
// that responds.
func (h *Hub) List(scope string, kind Kind, pattern []byte) ([]string, error) {
	if err := CheckName(Pattern, string(pattern)); err != nil {
		return nil, err
	}
	answers, err := h.askAll(query{Subject: askNames, Scope: scope, Kind: kind, Pattern: pattern}, publishTimeout)
	return sortedNames(answers...), err
}

// sortedNames returns the distinct names in answers.
func sortedNames(answers ...answer) (names []string) {
	for _, a := range answers {
		for _, name := range a.Names {
			names = append(names, string(name))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func checkCounted(kind Kind, channels [][]byte) error {
	if len(channels) > maxCounted {
		return errkind.Errorf(errkind.ErrTooLarge, "One request can count at most %d channels.", maxCounted)
	}
	for _, name := range channels {
		if err := CheckName(kind, string(name)); err != nil {
			return err
		}
	}
	return nil
}

// CountEachLocal is Count for this node alone.
func (h *Hub) CountEachLocal(scope string, kind Kind, channels [][]byte) ([]int, error) {
	if err := checkCounted(kind, channels); err != nil {
		return nil, err
	}
	return h.localCounts(scope, kind, channels), nil
}

// ListLocal is List for this node alone.
func (h *Hub) ListLocal(scope string, kind Kind, pattern []byte) ([]string, error) {
	if err := CheckName(Pattern, string(pattern)); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(h.ctx, patience)
	defer cancel()
	own, err := h.answer(ctx, query{Subject: askNames, Scope: scope, Kind: kind, Pattern: pattern})
	return sortedNames(own), err
}
