package check

import (
	"context"
	"flag"
	"net/url"
	"os"
	"testing"

	"github.com/protocol7/snakes/node"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "4") // the runs wait most of the time; the command line is read later, and wins
	os.Exit(m.Run())
}

// startNode runs a node on a free port until the end of the test, and returns its URL.
func startNode(t *testing.T) *url.URL {
	t.Helper()
	n, err := node.Open(node.Config{Data: t.TempDir(), Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	ctx, end := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	t.Cleanup(func() {
		end()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return &url.URL{Scheme: "http", Host: n.Address()}
}
