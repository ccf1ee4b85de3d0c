package api

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/health/events"
)

func TestEventsGoOnAfterTheLastOneOfTheSameProcess(t *testing.T) {
	log := events.New()
	log.Add("node", hclog.Warn, "member changed state", []any{"node", "b", "state", "failed"})
	log.Add("node", hclog.Info, "node has caught up")
	config, _ := fakes()
	config.Events, config.Origin, config.Heartbeat = log, 0xabc, 20*time.Millisecond
	n := start(t, config)
	ctx := within(t, time.Minute)
	r := n.Open(ctx, "/-/events", "")
	first, _ := r.Next()
	if first.ID != "abc-1" || !strings.HasSuffix(first.Data, `,"level":"warn","part":"node","what":"member changed state","facts":{"node":"b","state":"failed"}}`) {
		t.Errorf("first event: got %q with id %s", first, first.ID)
	}
	r.Next()
	time.AfterFunc(50*time.Millisecond, func() { log.Add("node", hclog.Info, "third") })
	if e, _ := r.Next(); e.ID != "abc-3" || !strings.Contains(e.Data, "third") || r.Beats == 0 {
		t.Errorf("third event: got %q with id %s after %d heartbeats", e, e.ID, r.Beats)
	}
	for id, want := range map[string]string{"abc-2": "abc-3", "abd-2": "abc-1", "nonsense": "abc-1"} {
		if e, _ := n.Open(ctx, "/-/events", id).Next(); e.ID != want {
			t.Errorf("after %s: got %s, want %s", id, e.ID, want)
		}
	}
	if a := n.Request("GET", "/-/events?follow=0", ""); strings.Count(a.Text, "\nid: ") != 3 {
		t.Errorf("what is kept: got %q", a.Text)
	}
	if a := n.Request("GET", "/-/events?follow=2", ""); a.StatusCode != 400 || a.Code(t) != "bad-parameter" {
		t.Errorf("bad follow: got %d", a.StatusCode)
	}
}
