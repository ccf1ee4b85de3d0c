package web

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/protocol7/snakes/membership"
)

func TestAWriteThatTimesOutOnTheNodeHasAnUnknownOutcome(t *testing.T) {
	for method, want := range map[string]any{"GET": nil, "PUT": "unknown", "POST": "unknown", "DELETE": "unknown"} {
		if got := newProblem(context.DeadlineExceeded, method).Written; got != want {
			t.Errorf("%s: got written %v, want %v", method, got, want)
		}
	}
}

func TestProposedRosterChangeHasAnUnknownOutcome(t *testing.T) {
	if got := newProblem(membership.ErrNoMajority, http.MethodDelete).Written; got != "unknown" {
		t.Errorf("after the proposal: got %v, want unknown", got)
	}
	if got := newProblem(errors.Join(membership.ErrNoMajority, membership.ErrMinority), http.MethodDelete).Written; got != nil {
		t.Errorf("without a proposal: got %v, want no outcome", got)
	}
}
