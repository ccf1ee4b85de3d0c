package nodetest

import (
	"context"
	"flag"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Values of Config.Memory, which select different limits.
const (
	SmallNode  = 500_000_000
	MediumNode = 900_000_000
	LargeNode  = 1_800_000_000
)

// Main runs the tests of a package, eight at a time, because they mostly wait. A flag on the command line overrides
// that number.
func Main(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // the flag exists, and the value is valid
	os.Exit(m.Run())
}

// Node is the part of node.Node that this package uses.
type Node interface {
	Run(context.Context) error
	Address() string
	Name() string
}

// Running is a node that serves until the test ends.
type Running struct {
	// End starts the shutdown, and Done delivers the result of Run.
	End  context.CancelFunc
	Done chan error

	node Node
}

// Start runs n until the test ends.
func Start(t testing.TB, n Node) *Running {
	t.Helper()
	ctx, end := context.WithCancel(context.Background())
	r := &Running{node: n, End: end, Done: make(chan error, 1)}
	go func() { r.Done <- n.Run(ctx) }()
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	t.Cleanup(r.Stop(t))
	return r
}

// Stop returns a function that shuts the node down gracefully. It may be called more than once.
func (r *Running) Stop(t testing.TB) func() {
	return func() {
		t.Helper()
		r.End()
		select {
		case err := <-r.Done:
			if err != nil {
				t.Errorf("%s: %v", r.node.Name(), err)
			}
			r.Done <- nil // for a second call
		case <-time.After(30 * time.Second):
			t.Errorf("%s has not ended", r.node.Name())
		}
	}
}

// NewLogger returns a logger that writes to the log of the test.
func NewLogger(t testing.TB) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Info, Output: testLog{t}})
}

type testLog struct{ t testing.TB }

// Write implements io.Writer.
func (l testLog) Write(b []byte) (int, error) {
	l.t.Log(strings.TrimSpace(string(b)))
	return len(b), nil
}
