package pubsub

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

// fakeMonitor reports the pace of node c, but only after a ping.
type fakeMonitor struct {
	pace       replication.Pace
	pings      atomic.Int64
	isIsolated atomic.Bool
}

func (m *fakeMonitor) Ping()            { m.pings.Add(1) }
func (m *fakeMonitor) IsIsolated() bool { return m.isIsolated.Load() }

func (m *fakeMonitor) Pace(id string) replication.Pace {
	if id != "c" || m.pings.Load() == 0 {
		return replication.Pace{}
	}
	return m.pace
}

// delayBatchesTo delays the messages for one node.
func (w *world) delayBatchesTo(id string, delay time.Duration) {
	w.setFate(func(_, to string, isBatch bool) fate {
		if to == id && isBatch {
			return fate{delay: delay}
		}
		return fate{}
	})
}

// timePublication publishes a message of 1,000 bytes on node a.
func (w *world) timePublication() (time.Duration, error) {
	began := time.Now()
	_, err := w.hub("a").Publish(Message{Channel: "news", Payload: make([]byte, 1000)})
	return time.Since(began), err
}

func TestAPublicationSkipsOnlyASilentOrLaggingMemberBeyondTheQuorum(t *testing.T) {
	const delay = 500 * time.Millisecond
	for name, c := range map[string]struct {
		members string
		pace    replication.Pace
		want    time.Duration
	}{
		"silent":                    {"a b c", replication.Pace{IsSilent: true}, replication.MinLag},
		"lagging":                   {"a b c", replication.Pace{IsLagging: true}, replication.MinLag},
		"busy with its subscribers": {"a b c", replication.Pace{}, delay},
		"needed for the quorum":     {"a c", replication.Pace{IsSilent: true}, delay},
	} {
		simulate(t, c.members, func(w *world) {
			w.monitor.pace = c.pace
			w.delayBatchesTo("c", delay)
			if took, err := w.timePublication(); err != nil || took != c.want {
				t.Errorf("%s: got %v after %v, want success after %v", name, err, took, c.want)
			}
		})
	}
}

func TestPublishersDoNotOverflowTheQueueOfALaggingMember(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		w.monitor.pace.IsLagging = true
		w.delayBatchesTo("c", 100*time.Millisecond)
		h := w.hub("a")
		for range 3000 {
			_, err := w.timePublication()
			h.mu.Lock()
			queued := h.links["c"].bytes
			h.mu.Unlock()
			if err != nil || queued > h.cfg.Memory*3/4 {
				t.Errorf("got %v with %d queued bytes", err, queued)
				return
			}
		}
	})
}

func TestAnIsolatedNodeReleasesItsPublishers(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		w.setFate(func(string, string, bool) fate { return fate{isLost: true} })
		time.AfterFunc(1800*time.Millisecond, func() { w.monitor.isIsolated.Store(true) })
		if took, err := w.timePublication(); !errors.Is(err, errkind.ErrUnconfirmed) || took > 2*time.Second {
			t.Errorf("got %v after %v, want an unknown outcome within two seconds", err, took)
		}
	})
}
