package node

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// Nodes a, d and e of five accept a write while b and c are down. Then d and e are permanently
// lost, and b and c, which are still catching up, would form a majority without a.
func TestWhoIsForgottenTakesNoAcknowledgedWriteAlong(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Name: "a"})
	join := func(name string, bytesPerSecond int64) *running {
		return run(t, Config{Name: name, Join: []string{a.Address()}, SyncLimit: bytesPerSecond})
	}
	b, c, d, e := join("b", 1), join("c", 1), join("d", 0), join("e", 0)
	nodetest.AwaitStates(t, "5: alive alive alive alive alive", a, b, c, d, e)
	write := func(key string, number uint64, nodes ...*running) {
		t.Helper()
		for _, n := range nodes {
			r := replication.Record{Key: key, Value: []byte("value"), ContentType: strings.Repeat("x", 100), Version: numbered(number)}
			if out := n.replication.Replica.Write([]replication.Record{r}); out[0].Err != nil {
				t.Fatal(out[0].Err)
			}
		}
	}
	write("before", 1, a, d, e)
	for _, n := range []*running{b, c} { // which then fetch nothing for half a minute
		await(t, "first value", func() bool { return strings.HasPrefix(n.Ask(t, "GET", "/before?r=1", ""), "200") })
	}
	write("foo", 2, a, d, e)
	d.End()
	e.End()
	nodetest.AwaitStates(t, "5: alive alive alive stopped stopped", a, b, c)
	for _, name := range []string{"d", "e"} {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if err := b.membership.Forget(ctx, name, false); !errors.Is(err, membership.ErrNotSpared) {
			t.Errorf("forget %s: got %v, want ErrNotSpared", name, err)
		}
	}
	a.End()
	await(t, "end of a", func() bool { return len(ended(t, a)) == 1 })
	if got := b.Ask(t, "GET", "/foo", ""); strings.HasPrefix(got, "404") {
		t.Errorf("read of what a majority of five had: got %q", got)
	}
}
