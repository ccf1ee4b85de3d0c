package faults

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
)

// A write may still take effect after its client has timed out, so the nodes must not be compared
// before it has finished.
func TestNothingIsSettledWhileARequestIsUnderWay(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		<-release
		w.WriteHeader(http.StatusCreated)
	}))
	defer node.Close()
	answer := sync.OnceFunc(func() { close(release) })
	defer answer() // otherwise Close would block
	c := &history.Clients{History: history.New(), Nodes: []history.Endpoint{{URL: node.URL, HTTP: node.Client()}}}
	s := &testbed{load: c}
	if o := c.Send(history.Operation{Kind: history.Put, Key: "foo"}); o.Outcome != history.Unknown || o.Status != 0 {
		t.Errorf("the client got %v, want no response", o)
	}
	if err := s.checkSettled(); err == nil {
		t.Error("the cluster counts as settled although a request is pending")
	}
	answer()
	cluster.Await(t, time.Minute, "no pending request", func() error {
		if n := c.Pending(); n > 0 {
			return fmt.Errorf("%d requests are pending", n)
		}
		return nil
	})
}
