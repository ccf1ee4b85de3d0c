package test

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// readInitialState watches a starting node from the beginning, and returns the events up to the one
// that marks the current state as complete.
func readInitialState(t *testing.T, n *cluster.Node, prefix string) string {
	t.Helper()
	ctx, leave := context.WithTimeout(t.Context(), time.Minute)
	defer leave()
	users := n.NewClient()
	for ; ; time.Sleep(time.Millisecond) {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Addr()+"/-/watch?prefix="+prefix, nil)
		must(t, err)
		r.Header.Set("Last-Event-ID", client.Beginning)
		answer, err := users.Do(r)
		if ctx.Err() != nil {
			t.Fatalf("%s tells nothing: %v", n, err)
		}
		if err != nil { // it is not listening yet
			continue
		}
		if answer.StatusCode != http.StatusOK {
			must(t, answer.Body.Close())
			continue
		}
		defer answer.Body.Close()
		var told strings.Builder
		for lines := bufio.NewScanner(answer.Body); lines.Scan(); {
			fmt.Fprintln(&told, lines.Text())
			if strings.Contains(lines.Text(), `"event":"complete"`) {
				return told.String()
			}
		}
		t.Fatalf("%s never says that this was all: %s", n, &told)
	}
}

// deletedKeys is how many keys are deleted while a node is away: "gone0", "gone1", ...
const deletedKeys = 30

// A returning node must not send values that were deleted while it was down, whether the other
// nodes kept running or restart with it.
func TestWatchAtANodeThatWasAwayBeginsWithWhatOthersHave(t *testing.T) {
	t.Parallel()
	for name, all := range map[string]bool{"others are there": false, "all start at once": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.Start(t, 3)
			away := c.Node(2)
			rest := others(c, away)
			for round := range 3 {
				fill(t, "gone", deletedKeys, 0, c.Nodes()...)
				must(t, c.Node(0).Put("gonenot", fmt.Sprint(round)).Expect(201))
				c.AwaitConverged(time.Minute)
				away.Kill()
				fill(t, "gone", 0, deletedKeys, rest...)
				if all {
					for _, n := range rest {
						n.Stop()
					}
					for _, n := range rest {
						n.Launch()
					}
				}
				away.Launch()
				told := readInitialState(t, away, "gone")
				if strings.Count(told, "event: put\n") != 1 || !strings.Contains(told, `"key":"gonenot"`) {
					t.Errorf("round %d: it tells more than the one key that there is: %s", round, told)
				}
				c.AwaitMembers(time.Minute)
			}
		})
	}
}
