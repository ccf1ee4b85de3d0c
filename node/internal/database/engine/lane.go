package engine

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

const (
	// maxGather limits the pause in which the clients of a round can return with their next transactions.
	maxGather = 2 * time.Millisecond
	// maxHold limits the pauses that delay only writes with a write-through.
	maxHold = 10 * time.Millisecond
	// After maxFutile consecutive pauses in which no client has arrived, only one in futileCycle takes place. The
	// clients of a web application do not return immediately, so a pause would only delay the others.
	maxFutile   = 3
	futileCycle = 16
	// minTimeLeft is the time that a request must have left to join a round. A round fails at the earliest
	// deadline of its requests, so one that is about to time out must not decide the outcome of the others.
	minTimeLeft = 2 * time.Second
)

// request is a client's part of a round.
type request struct {
	ctx          context.Context // carries the deadline
	transactions []*Transaction
	waiter       *waiter        // nil unless the only transaction may block
	exclusive    *runName       // nil unless the only transaction gets an exclusive run
	batch        *receivedBatch // nil unless another node has forwarded the transactions
	// arrival is when the first transaction began to wait. It is zero for batches and urgent requests.
	arrival time.Time

	done chan struct{} // closed once the fields below are set
	// finished is the number of transactions that have their outcome. The others fail with err or, if that is
	// nil, are submitted again after delay.
	finished int
	err      error
	delay    time.Duration
	// isTurnedAway is set if no transaction has run, because the database is reserved or the lane awaits an owner.
	isTurnedAway bool
	// awaitResults, unless nil, returns once the outcomes of the finished transactions are final.
	awaitResults func()
}

// lane runs the transactions of one database on this node, in rounds.
type lane struct {
	cfg     *config
	store   *storage
	limits  *limits
	closing <-chan struct{} // is closed by Engine.Close

	number  int
	prefix  string
	headKey string

	transactions, forwarded, commits atomic.Uint64
	redeliverer                      *redeliverer
	direct                           *directReads
	dormancy                         dormancy // of the maintainer
	// isIdle is set once quietTicks has reached IdleTicks.
	isIdle atomic.Bool
	// missedAt is the time of the last miss, or nil.
	missedAt atomic.Pointer[time.Time]

	wake  chan struct{} // has a buffer of one
	inbox struct {
		sync.Mutex // guards the fields below
		requests   []*request
		exclusive  *request // or nil
		cancelled  []*request
		released   []head.HoldID
		expected   int // the number of requests below which submit need not wake the lane
		isTicked   bool
		isHeld     bool // see holdWrites
		isOccupied bool // by an exclusive run
		isClosed   bool
	}

	// vacant has an element while no goroutine may use the remaining fields. They belong to the lane's goroutine,
	// except that a client can borrow them while it waits, see runInline.
	vacant chan struct{}

	alarm   *time.Timer
	clients int // the number that the last round expects for the next one
	// replied is closed once the write-through of the last round or batch has finished. It is nil without one.
	replied   <-chan struct{}
	queue     []*request
	exclusive *request // waits for its exclusive run, or nil
	cache     cache
	futile    int // counts the pauses, including skipped ones, since a client has last arrived in one
	// quietTicks counts the ticks since the lane last had work, and headTicks those since it last used committed.
	quietTicks, headTicks int
	// committed is the last head that a round has committed or confirmed, unless releaseHead has replaced it.
	committed   *head.Head
	coverage    coverage
	competition competition
	forwarding  forwarding
	series      replication.Series
	writeBacks  *writeBacks
	releases    releases
	readRetry   readRetry
	pinsSeen    map[uint64]time.Time // when each pin of the head was first seen
	allowances  *allowances
	waiters     *waiters
	// ownReservation is set during an exclusive run, and sighting during that of another node.
	ownReservation head.Reservation
	sighting       sighting
	turns          turns
}

func newLane(e *Engine, number int) *lane {
	l := &lane{
		cfg:         e.cfg,
		store:       e.store,
		limits:      e.limits,
		closing:     e.closing,
		number:      number,
		prefix:      head.Prefix(number),
		headKey:     head.Key(number),
		wake:        make(chan struct{}, 1),
		vacant:      make(chan struct{}, 1),
		alarm:       time.NewTimer(0),
		cache:       cache{items: make(map[string]*item), total: &e.limits.cached},
		committed:   new(head.Head),
		pinsSeen:    make(map[uint64]time.Time),
		waiters:     newWaiters(e.cfg.Replica.Store.Lookup),
		redeliverer: &redeliverer{number: number, run: e.do, putBack: e.cfg.Redeliver, logger: e.cfg.Logger},
		allowances:  newAllowances(e.limits.maxWrite),
	}
	l.dormancy.alarm = make(chan struct{}, 1)
	l.coverage = coverage{cfg: e.cfg, background: e.running.Go}
	l.direct = &directReads{
		cfg: e.cfg, number: number, prefix: l.prefix, headKey: l.headKey,
		readLocal: e.store.LocalRecord, maxValue: e.limits.maxValue, committed: &e.store.Status(number).Committed,
	}
	store := func(ctx context.Context, records []record, l level) (receipt, blockers, error) {
		return e.store.storeEntries(ctx, number, records, l)
	}
	l.series.CheckRetry = l.checkRetry
	l.writeBacks = newWriteBacks(e.cfg.Replica.Origin(), store, e.store, l.signal)
	return l
}

func (l *lane) signal() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// submit queues a request. l is nil after Engine.Close.
func (l *lane) submit(r *request) {
	r.done = make(chan struct{})
	if l != nil {
		l.inbox.Lock()
		defer l.inbox.Unlock()
	}
	if l == nil || l.inbox.isClosed {
		r.err = replication.ErrClosed
		close(r.done)
		return
	}
	if r.exclusive != nil {
		l.inbox.exclusive = r
		l.signal()
		return
	}
	if l.inbox.isOccupied {
		r.isTurnedAway = true
		close(r.done)
		return
	}
	l.inbox.requests = append(l.inbox.requests, r)
	if r.waiter != nil {
		l.waiters.count.Add(1)
	}
	if len(l.inbox.requests) >= l.inbox.expected || l.inbox.isHeld && !r.writesThrough() {
		l.signal()
	}
}

// tick makes the lane do its periodic checks. An idle lane needs only the slow ticks.
func (l *lane) tick(isSlow bool) {
	l.inbox.Lock()
	defer l.inbox.Unlock()
	if isSlow || !l.isIdle.Load() || len(l.inbox.released) > 0 || l.waiters.count.Load() > 0 {
		l.inbox.isTicked = true
		l.signal()
	}
}

func (l *lane) run() {
	for l.awaitWork() {
		if pause, hasRun := l.step(); hasRun {
			l.gather(l.clients, pause)
		}
	}
	l.inbox.Lock()
	l.inbox.isClosed = true
	l.inbox.Unlock()
	l.readInbox()
	if r := l.takeExclusive(); r != nil {
		l.complete(r, replication.ErrClosed)
	}
	l.failAll(replication.ErrClosed)
	if !l.releases.isEmpty() {
		l.runRound()
	}
	l.writeBacks.await()
	l.writeBacks.awaitWriteThroughs(context.Background(), 0)
}

// step runs or forwards one round, unless there is nothing to forward or a large write-back must finish first. It
// returns how long the clients of that round may need to return.
func (l *lane) step() (pause time.Duration, hasRun bool) {
	began := time.Now()
	l.noteActivity()
	l.competition.beginRound()
	l.direct.hasNoWindow.Store(l.cfg.Coordinator.Window() == 1)
	l.clients = 0
	l.replied = nil
	if l.isExclusiveDue() {
		l.runExclusive(l.takeExclusive())
	} else if plan, canForward := l.planBatch(); !canForward {
		if l.writeBacks.hasLarge() {
			l.writeBacks.awaitLarge()
			return 0, false // the requests that have arrived meanwhile join the round
		}
		l.clients = l.runRound()
		l.forwarding.avoidedTerm = 0
	} else if len(plan.requests) > 0 {
		l.clients = l.forwardRound(plan)
	} else {
		l.waiters.hasReadyKeys = false
		return 0, false
	}
	l.cache.tx = nil
	l.trimCache()
	pause = time.Since(began)
	l.forwarding.lastRound = pause
	if !l.competition.isServingOthers() { // the clients of other nodes need longer to return
		pause /= 2
	}
	return min(pause, maxGather), true
}

// awaitWork returns true when a round is needed, and false when the lane must stop.
func (l *lane) awaitWork() bool {
	for {
		var changed <-chan struct{}
		if !l.waiters.isEmpty() {
			changed = l.cfg.Replica.Changed.Wait() // before the head is checked, so that no commit is missed
		}
		isTicked := l.readInbox()
		l.dropObsoleteMaintenance()
		l.checkWaitedKeys(isTicked)
		due := l.writeBacks.poll()
		if isTicked {
			l.handleTick()
		}
		select {
		case <-l.closing:
			return false
		default:
		}
		isReserved := l.isReservedElsewhere()
		if l.turns.wasReserved && !isReserved {
			l.resume()
		}
		l.turns.wasReserved = isReserved
		if l.isExclusiveDue() {
			return true
		}
		if isReserved {
			l.turnQueuedAway()
		} else if len(l.queue) > 0 || l.waiters.hasReadyKeys || isTicked && l.releases.isDue() {
			return true
		}
		var gap <-chan time.Time
		if l.exclusive != nil {
			gap = time.After(time.Until(l.turns.gapEndsAt))
		}
		l.setAlarm(due)
		l.vacant <- struct{}{}
		select {
		case <-l.wake:
		case <-changed:
		case <-l.alarm.C:
		case <-gap:
		case <-l.closing:
		}
		<-l.vacant
	}
}

// setAlarm wakes the lane after the given time, or never if that is 0.
func (l *lane) setAlarm(after time.Duration) {
	if after > 0 {
		l.alarm.Reset(after)
	} else {
		l.alarm.Stop()
	}
}

// readInbox moves the messages of other goroutines to the state of the lane.
func (l *lane) readInbox() (isTicked bool) {
	in := &l.inbox
	in.Lock()
	defer in.Unlock()
	for _, r := range in.requests {
		l.waiters.add(r)
		if r.transactions[0].isUrgent {
			l.queue = slices.Insert(l.queue, 0, r)
		} else {
			l.queue = append(l.queue, r)
		}
	}
	for _, r := range in.cancelled {
		l.complete(r, context.Canceled)
	}
	for _, id := range in.released {
		l.releases.add(id)
		l.noteActivity()
	}
	for _, r := range l.queue {
		if replication.TimeLeft(r.ctx) < minTimeLeft {
			l.complete(r, store.ErrContended)
		}
	}
	l.queue = slices.DeleteFunc(l.queue, (*request).isDone)
	l.exclusive = cmp.Or(in.exclusive, l.exclusive)
	isTicked = in.isTicked
	in.exclusive = nil
	in.requests = nil
	in.cancelled = nil
	in.released = nil
	in.expected = 0
	in.isTicked = false
	return isTicked
}

func (l *lane) takeExclusive() *request {
	r := l.exclusive
	l.exclusive = nil
	return r
}

// gather waits at most limit for the clients of the last round. Without the pause, each round would serve
// only the half of the clients that the previous one has not.
//
// The clients of a write-through return only after it. On short links, further such writes therefore wait for it, and
// then for as long as the round and the write-through have taken, like the writes of plain keys.
func (l *lane) gather(clients int, limit time.Duration) {
	if clients <= 1 || len(l.queue) > 0 {
		return
	}
	l.writeBacks.poll()
	l.futile++
	began := time.Now()
	mayHold := l.replied != nil && l.direct.hasNoWindow.Load() && l.waiters.isEmpty()
	isHeld := mayHold && l.holdWrites(clients, maxHold, l.replied)
	before := l.arrived()
	if l.futile <= maxFutile || l.futile%futileCycle == 0 {
		turn := l.forwarding.lastRound + time.Since(began)
		if !isHeld || !l.holdWrites(clients, min(turn, maxHold), nil) {
			l.awaitClients(clients, limit)
		}
	}
	if before >= clients || l.arrived() > before {
		l.futile = 0
	}
}

func (l *lane) awaitClients(clients int, limit time.Duration) {
	timeout := time.After(limit)
	for {
		l.inbox.Lock()
		l.inbox.expected = clients
		hasAll := len(l.inbox.requests) >= clients
		l.inbox.Unlock()
		if hasAll {
			return
		}
		select {
		case <-l.wake:
		case <-timeout:
			return
		}
	}
}

// arrived returns the number of requests that have been submitted since the round began.
func (l *lane) arrived() int {
	l.inbox.Lock()
	defer l.inbox.Unlock()
	return len(l.inbox.requests)
}

// await waits until the client of a submitted request may use its outcomes.
func (r *request) await() {
	<-r.done
	if r.awaitResults != nil {
		r.awaitResults()
	}
}

func (r *request) isDone() bool { return sleep.IsClosed(r.done) }

// complete returns a request to its client, unless that has happened already.
func (l *lane) complete(r *request, err error) {
	if !r.isDone() {
		l.waiters.remove(r)
		r.err = err
		close(r.done)
	}
}

// failAll fails the queued requests and the waiters.
func (l *lane) failAll(err error) {
	l.failQueued(err)
	l.releaseWaiters(err)
}

func (l *lane) failQueued(err error) {
	for _, r := range l.queue {
		l.complete(r, err)
	}
	l.queue = nil
}
