package nodetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// Await polls until holds returns true, and fails the test after a minute.
func Await(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timeout while waiting for %s", what)
		}
	}
}

// AwaitResponse repeats a request until its status and body contain want.
func (r *Running) AwaitResponse(t *testing.T, method, path, body, want string) {
	t.Helper()
	cluster.Await(t, time.Minute, method+" "+path, func() error {
		if got := r.Ask(t, method, path, body); !strings.Contains(got, want) {
			return fmt.Errorf("got %s, want %s", got, want)
		}
		return nil
	})
}

// value returns the value of a metric with its labels, and whether it exists.
func (r *Running) value(t *testing.T, metric string) (float64, bool) {
	t.Helper()
	for line := range strings.SplitSeq(strings.TrimPrefix(r.Ask(t, http.MethodGet, "/-/metrics", ""), "200 "), "\n") {
		if text, found := strings.CutPrefix(line, metric+" "); found {
			value, err := strconv.ParseFloat(text, 64)
			if err != nil {
				t.Fatalf("%s: %v", metric, err)
			}
			return value, true
		}
	}
	return 0, false
}

// AwaitMetrics waits until each metric has the wanted value. "more than 0" matches any positive
// value.
func (r *Running) AwaitMetrics(t *testing.T, when string, want map[string]string) {
	t.Helper()
	for metric, wanted := range want {
		what := fmt.Sprintf("%s: %s at %s to be %s", when, metric, r.node.Name(), wanted)
		cluster.Await(t, 20*time.Second, what, func() error {
			got, found := r.value(t, metric)
			text := strconv.FormatFloat(got, 'g', -1, 64)
			if found && (text == wanted || wanted == "more than 0" && got > 0) || !found && wanted == "nothing" {
				return nil
			}
			return fmt.Errorf("got %s (found: %t)", text, found)
		})
	}
}

// States returns "known: states" as the node sees them.
func (r *Running) States(t testing.TB) string {
	t.Helper()
	answer := r.Ask(t, http.MethodGet, "/-/members", "")
	var members client.Members
	if err := json.Unmarshal([]byte(strings.TrimPrefix(answer, "200 ")), &members); err != nil {
		return answer
	}
	var states []string
	for _, m := range members.Members {
		states = append(states, m.State)
	}
	return fmt.Sprintf("%d: %s", members.Known, strings.Join(states, " "))
}

// member is a type that embeds a node and its Running.
type member interface {
	Name() string
	States(testing.TB) string
}

// AwaitStates waits until States returns want on each node.
func AwaitStates[M member](t testing.TB, want string, nodes ...M) {
	t.Helper()
	for _, n := range nodes {
		cluster.Await(t, 20*time.Second, fmt.Sprintf("%q at %s", want, n.Name()), func() error {
			if got := n.States(t); got != want {
				return fmt.Errorf("it sees %q", got)
			}
			return nil
		})
	}
}

// Within returns a context that ends after timeout, or with the test.
func Within(t testing.TB, timeout time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return ctx
}

// WantError checks that err matches target, unless that is nil, and contains text.
func WantError(t *testing.T, err, target error, text string) {
	t.Helper()
	if err == nil || target != nil && !errors.Is(err, target) || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want %v with %q", err, target, text)
	}
}
