package request

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/replication/internal/quorum"
)

// latencies holds a moving average of the latency of each replica. The samples come from writes and
// status exchanges. Both go to all live peers, so the averages stay comparable and current without
// extra messages. The zero value is ready to use, and it is safe for concurrent use.
type latencies struct {
	byID sync.Map // of *atomic.Int64, in nanoseconds
}

// observe adds a sample. Concurrent samples of the same peer may overwrite each other, which does not
// matter for an estimate.
func (l *latencies) observe(id string, took time.Duration) {
	found, known := l.byID.Load(id)
	if !known {
		first := new(atomic.Int64)
		first.Store(int64(took))
		found, _ = l.byID.LoadOrStore(id, first)
	}
	average := found.(*atomic.Int64)
	old := average.Load()
	average.Store(old + (int64(took)-old)/8)
}

// of returns the average of a peer, or 0 if there is no sample yet.
func (l *latencies) of(id string) time.Duration {
	if found, known := l.byID.Load(id); known {
		return time.Duration(found.(*atomic.Int64).Load())
	}
	return 0
}

// ofMajority returns the highest average among the fastest majority of the members.
func (l *latencies) ofMajority(view *quorum.View) time.Duration {
	averages := make([]time.Duration, 0, 8)
	for _, id := range view.LevelRosters()[0] {
		averages = append(averages, l.of(id))
	}
	if len(averages) == 0 {
		return 0
	}
	slices.Sort(averages)
	return averages[quorum.Majority(len(averages))-1]
}

// observeWrite records that a replica, which may be this node, has finished a write.
func (s *Sender) observeWrite(id string, took time.Duration) {
	s.writeTimes.observe(id, max(0, took-s.roundTrips.of(id)))
	s.paces.noteReply(id, diskCall)
}

// Latency returns the recent average round trip to a peer, or 0 if it is unknown.
func (s *Sender) Latency(id string) time.Duration { return s.roundTrips.of(id) }
