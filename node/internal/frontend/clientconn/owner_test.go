package clientconn

import (
	"net"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
)

func TestOneApplicationCannotTakeAllConnections(t *testing.T) {
	l := newLimiter(connLimits{Connections: 4, Reserved: 2, Spare: 1})
	open := func(app *backpressure.Application) *Tracked {
		_, server := net.Pipe()
		c, _ := l.tryAdd(server)
		c.SetWorking()
		if c.IsAboveLimit() || !c.Claim(app) {
			_ = c.Close()
			return nil
		}
		return c
	}
	flood, quiet := new(backpressure.Application), new(backpressure.Application)
	var last *Tracked
	for i := range l.Connections {
		if last = open(flood); last == nil {
			t.Fatalf("one application got only %d connections", i)
		}
	}
	pooled := open(quiet)
	if pooled == nil {
		t.Fatal("another application got no connection")
	}
	pooled.SetWaiting(time.Now().Add(-time.Hour))
	if open(flood) != nil {
		t.Error("an application has exceeded its limit")
	}
	last.SetWaiting(time.Now().Add(-time.Minute))
	if open(flood) == nil || last.SetWorking() {
		t.Error("an application at its limit cannot replace its own idle connection")
	}
	if !pooled.SetWorking() {
		t.Error("the connection of another application was evicted")
	}
	_ = last.Close()
	for c := range l.conns {
		_ = c.Close()
	}
	if len(l.owned) != 0 || l.totalLimit() != l.Connections {
		t.Errorf("closed connections still count: %v", l.owned)
	}
}
