package pipeline

import (
	"errors"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
)

type fakeClient struct{ hasHungUp bool }

func (fakeClient) CheckAbandoned(time.Time) error { return nil }
func (c fakeClient) HasHungUp() bool              { return c.hasHungUp }

func TestWritesBehindALongWaitNeedTheirClient(t *testing.T) {
	for _, c := range []struct {
		hasHungUp bool
		waited    time.Duration
		want      error
	}{
		{false, time.Minute, nil},
		{true, time.Second, nil},
		{true, 4 * time.Second, clientconn.ErrAbandoned},
	} {
		p := New(fakeClient{c.hasHungUp}, 0)
		p.Configure(new(Config))
		p.EndWait(c.waited)
		for batch := range 2 {
			if _, err := p.BeginWrite(); !errors.Is(err, c.want) {
				t.Errorf("%+v: got %v in batch %d", c, err, batch)
			}
			p.EndBatch()
		}
	}
}
