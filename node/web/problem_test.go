package web

import (
	"context"
	"net/http"
	"testing"

	"github.com/protocol7/snakes/node/internal/errkind"
)

func TestEveryClassOfErrorHasAStatus(t *testing.T) {
	for class := errkind.Invalid; class < errkind.NumClasses; class++ {
		status := statuses[class]
		if status < http.StatusBadRequest || class.IsServerError() != (status >= http.StatusInternalServerError) {
			t.Errorf("class %d has status %d, and IsServerError is %t", class, status, class.IsServerError())
		}
	}
}

func TestAWriteThatTimesOutOnTheNodeHasAnUnknownOutcome(t *testing.T) {
	for method, want := range map[string]any{"GET": nil, "PUT": "unknown", "POST": "unknown", "DELETE": "unknown"} {
		if got := newProblem(context.DeadlineExceeded, method).Written; got != want {
			t.Errorf("%s: got written %v, want %v", method, got, want)
		}
	}
}
