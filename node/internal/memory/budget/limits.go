package budget

import "github.com/protocol7/snakes/node/internal/frontend/backpressure"

const (
	// MaxOperations limits the concurrent reads with small values, and separately the writes, so that
	// a slow disk does not delay reads. Throughput stops growing at a few hundred. Further requests
	// would only queue elsewhere, and the coordinator would spend its time on late responses.
	MaxOperations = 512
	// maxAdmittedBytes is enough to saturate the disks and the network, which process 4 MiB at a
	// time. Additional writes would only queue, each with several copies of its value.
	maxAdmittedBytes = 16 << 20
)

// NewLimits creates the limiters that the clients of all protocols share. maxValue is the maximum
// size of a value.
func (b Budget) NewLimits(maxValue int64) backpressure.Limits {
	// Admitted writes must not wait for a queue. Within that bound, there is room for other writes
	// next to a value of the maximum size.
	admitted := min(b.Queue, max(maxAdmittedBytes, 2*maxValue))
	limits := backpressure.Limits{
		Reads:     backpressure.NewRequestLimiter(MaxOperations, b.Bodies),
		Writes:    backpressure.NewRequestLimiter(MaxOperations, admitted).WithSlowStart(),
		Requests:  backpressure.NewLimiter(b.Bodies),
		Responses: backpressure.NewLimiter(b.Bodies),
		Watches:   backpressure.NewLimiter(b.Watches / WatchBytes),
	}
	limits.Requests.Downstream = limits.Writes
	return limits
}
