package pipeline

import (
	"context"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/redis/internal/admission"
	"github.com/protocol7/snakes/replication"
)

// MaxStage is the maximum number of transactions in a stage.
const MaxStage = 512

// longWait is the wait after which a write has too little of its deadline left to start.
const longWait = replication.RequestTimeout - 2*time.Second

// Config is what the connections with one grant share. All fields are required.
type Config struct {
	// Reads and Writes limit the operations in flight, and Responses the memory for replies.
	Reads, Writes, Responses admission.Limit
	// Loans limits the replies to writes that have no memory from Responses, see Replies.Borrow.
	Loans  admission.Limit
	Copies CopyCounter
	// WriteBackAll is engine.Engine.WriteBackAll.
	WriteBackAll func(ctx context.Context, database int) error
	Metrics      *metrics.Commands
}

// Pipeline accounts for the commands of one connection. It is not safe for concurrent use.
type Pipeline struct {
	Replies Replies
	// WantsLargeBatches is set if a MULTI block of the batch has shared its commit.
	WantsLargeBatches bool

	config *Config
	client replication.Client
	// batch is the context of the first write in the current batch, or nil.
	batch context.Context
	// isAbandoned is set if the client has left during a long wait.
	isAbandoned bool
	stopped     error // see Stop

	elapsed                    time.Duration // of the last stage
	writeCount, uncertainCount uint64
	copies                     copies
}

// New returns the pipeline of a new connection, on a node whose values have at most maxValue bytes. The caller
// must call Configure.
func New(client replication.Client, maxValue int64) *Pipeline {
	p := &Pipeline{client: client}
	p.Replies.memory = p.Replies.account.NewReservation()
	p.Replies.loan = p.Replies.loans.NewReservation()
	p.Replies.limit = max(minReplyLimit, 2*maxValue)
	return p
}

// Configure makes further commands use config. No command may be pending.
func (p *Pipeline) Configure(config *Config) {
	p.config = config
	p.Replies.account.Limit = &config.Responses
	p.Replies.loans.Limit = &config.Loans
}

// BeginWrite returns the context for a stage or a command that may write, or an error if the client has
// abandoned its commands. The context carries the deadline that all steps of that write share, see
// [replication.StartRequest].
func (p *Pipeline) BeginWrite() (ctx context.Context, err error) {
	if p.isAbandoned {
		return context.Background(), clientconn.ErrAbandoned
	}
	if p.batch != nil {
		return replication.NextStep(p.batch)
	}
	p.batch, err = replication.StartRequest(context.Background(), p.client)
	return p.batch, err
}

// EndWait must be called after a command has waited instead of making progress. The commands behind it have waited
// too, even if they are still unread, so their writes must not get new deadlines if the client has left.
func (p *Pipeline) EndWait(waited time.Duration) {
	if waited >= longWait && p.client != nil && p.client.HasHungUp() {
		p.isAbandoned = true
	}
}

// Stop makes all further stages and writes fail with err.
func (p *Pipeline) Stop(err error) {
	p.stopped = err
	p.isAbandoned = true
}

// IsStopped reports whether Stop has been called.
func (p *Pipeline) IsStopped() bool { return p.stopped != nil }

// Admit calls run within the node's limit on reads or writes, or returns why it cannot. The stage has count
// operations, and size returns the number of bytes that each of them handles. The context of run is a
// [backpressure.Admission].
//
// The write limit starts low, and adapts to the speed of the disks. run returns the time from which its duration
// reflects that speed, or the zero time if it does not.
func (p *Pipeline) Admit(
	isWrite bool, count int, size func(i int) int64, run func(context.Context) time.Time,
) (err error) {
	if p.stopped != nil {
		return p.stopped
	}
	limit := p.config.Reads
	ctx := context.Background()
	if isWrite {
		limit = p.config.Writes
		if ctx, err = p.BeginWrite(); err != nil {
			return err
		}
	}
	cost := int64(0)
	for i := range count {
		cost += limit.Cost(size(i))
	}
	if err := limit.Admit(cost); err != nil {
		return err
	}
	admitted := &backpressure.Admission{Context: ctx, Share: limit.Share, Cost: cost}
	defer admitted.End()
	if began := run(admitted); isWrite && !began.IsZero() && backpressure.IsAdmitted(admitted) {
		limit.Observe(cost, began)
	}
	return nil
}

// EndStage must be called when a stage has run, before its results are recorded.
func (p *Pipeline) EndStage(elapsed time.Duration) {
	p.elapsed = elapsed
	p.Replies.Expected = 0
}

// RecordCommand accounts for a command of the stage. hasFailed means that the node could not execute it.
func (p *Pipeline) RecordCommand(trace *Trace, isWrite, hasFailed bool) {
	p.config.Metrics.Observe(isWrite, hasFailed, p.elapsed)
	if hasFailed {
		p.EndWait(p.elapsed)
	}
	trace.Took += p.elapsed
}

// RecordUncertainWrite accounts for an operation that has failed although it may have written.
func (p *Pipeline) RecordUncertainWrite() {
	p.RecordWrite(0)
	p.uncertainCount++
}

// WriteCount increases with each operation that may have written. If it has not changed since a command
// started, the command can be retried.
func (p *Pipeline) WriteCount() uint64 { return p.writeCount }

// UncertainCount returns how many operations have failed so far although they may have written.
func (p *Pipeline) UncertainCount() uint64 { return p.uncertainCount }

// EndBatch releases the memory of the replies, which have been sent.
func (p *Pipeline) EndBatch() {
	p.Replies.Release()
	p.WantsLargeBatches = false
	p.batch = nil
}
