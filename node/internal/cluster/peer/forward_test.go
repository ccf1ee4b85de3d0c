package peer

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/protocol7/snakes/replication"
)

func TestForwardFailsIfItsMessageMayHaveArrivedTwice(t *testing.T) {
	var p *piping
	var breaksPipeline atomic.Bool
	p = newPiping(t, func(config *ServerConfig) {
		config.Forwarded = func(message []byte) ([]byte, error) {
			if breaksPipeline.Swap(false) {
				p.mu.Lock()
				defer p.mu.Unlock()
				for _, c := range p.conns {
					_ = c.Close()
				}
			}
			return message, nil
		}
	})
	if got, err := p.asking.Forward(t.Context(), idB, []byte("batch")); string(got) != "batch" || err != nil {
		t.Fatalf("got %q, %v, want the response", got, err)
	}
	breaksPipeline.Store(true)
	if _, err := p.asking.Forward(t.Context(), idB, []byte("batch")); !errors.Is(err, replication.ErrResponseLost) {
		t.Errorf("after a retry, got %v, want ErrResponseLost", err)
	}
}

func TestForwardCarriesABatchOfThreeLargeValues(t *testing.T) {
	p := newPiping(t, func(config *ServerConfig) {
		config.Forwarded = func(message []byte) ([]byte, error) { return message[len(message)-1:], nil }
	})
	batch := append(make([]byte, 3<<20), '!')
	if got, err := p.asking.Forward(t.Context(), idB, batch); string(got) != "!" || err != nil {
		t.Errorf("got %q, %v, want the last byte", got, err)
	}
}
