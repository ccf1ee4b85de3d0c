package events_test

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/health/events"
)

func TestEventsHaveNothingOfTheMachine(t *testing.T) {
	log := events.New()
	log.Add("disk", hclog.Error, "disk failed", []any{"error", errors.New("/data/journal: no"), "path", "/data", "odd"})
	log.Add("membership", hclog.Warn, "member changed state", []any{"cluster", "c"}, []any{"node", "b", "seeds", "10.0.0.1"})
	log.Add("replication", hclog.Error, "pull failed", []any{"error", errors.New("refused")})
	log.Add("replication", hclog.Debug, "nothing of note")
	kept, _ := log.After(0)
	want := []events.Event{
		{Number: 1, Level: "error", Component: "disk", Message: "disk failed", Fields: map[string]string{}},
		{Number: 2, Level: "warn", Component: "membership", Message: "member changed state", Fields: map[string]string{"cluster": "c", "node": "b"}},
		{Number: 3, Level: "error", Component: "replication", Message: "pull failed", Fields: map[string]string{"error": "refused"}},
	}
	if diff := cmp.Diff(want, kept, cmpopts.IgnoreFields(events.Event{}, "Time")); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
}

func TestTheLastEventsAreKeptAndWhoeverWaitsIsTold(t *testing.T) {
	log := events.New()
	none, changed := log.After(0)
	if len(none) > 0 {
		t.Errorf("at first: got %v", none)
	}
	for range events.MaxEvents + 10 {
		log.Add("node", hclog.Info, "x")
	}
	<-changed
	kept, changed := log.After(3)
	if len(kept) != events.MaxEvents || kept[0].Number != 11 || kept[events.MaxEvents-1].Number != events.MaxEvents+10 {
		t.Errorf("got %d events from %d on", len(kept), kept[0].Number)
	}
	select {
	case <-changed:
		t.Error("told of an event that was not")
	default:
	}
}
