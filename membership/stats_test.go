package membership_test

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/hashicorp/go-metrics"
)

// The sink of go-metrics is global, so the test runs in a process of its own.
func TestApplicationKeepsItsMetricsSink(t *testing.T) {
	t.Parallel()
	const isChild = "SNAKES_TEST_OWN_SINK"
	if os.Getenv(isChild) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), isChild+"=1")
		if output, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, output)
		}
		return
	}
	sink := metrics.NewInmemSink(time.Hour, 24*time.Hour)
	own, err := metrics.NewGlobal(&metrics.Config{FilterDefault: true}, sink)
	must(t, err)
	net := newNetwork()
	a := net.start(t, named("a"))
	await(t, "2: a=alive b=alive", a, net.start(t, named("b"), seedsOf(a)))
	if metrics.Default() != own {
		t.Fatal("the application's sink was replaced")
	}
	for _, interval := range sink.Data() {
		interval.RLock()
		_, found := interval.Counters["memberlist.msg.alive"] // the name would include any labels
		interval.RUnlock()
		if found {
			return
		}
	}
	t.Error("the application's sink has not received memberlist.msg.alive without labels")
}
