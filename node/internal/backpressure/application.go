package backpressure

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/token"
)

// Work is measured in CPU time, weighted by how much it delays other requests.
//
// Go cannot attribute CPU time to a request that spans goroutines, so
// only scripts and collections are timed, and everything else has a fixed estimate. The estimates
// need not be exact, because they only decide which application is paced, and at which rate.
const (
	// HTTPRequestWork and RedisCommandWork cover parsing a request and sending its response.
	HTTPRequestWork  = 30 * time.Microsecond
	RedisCommandWork = 2 * time.Microsecond
	// KeyReadWork and KeyWriteWork cover one operation of the coordinator. A write also
	// stands for its use of the disk, now and when the key's file is updated.
	KeyReadWork  = 3 * time.Microsecond
	KeyWriteWork = 120 * time.Microsecond
	// ByteWork covers one byte of a value or response.
	ByteWork = 2 * time.Nanosecond
)

// TimedWork returns the work to charge for an uninterrupted computation. A long one counts several
// times, because a request that arrives meanwhile may have to wait for all of it.
func TimedWork(cpuTime time.Duration) time.Duration {
	const (
		short      = 250 * time.Microsecond
		longWeight = 6
	)
	return min(cpuTime, short) + longWeight*max(0, cpuTime-short)
}

const (
	// reviewInterval is how often the applications are compared.
	reviewInterval = 100 * time.Millisecond
	// protectionTime is how long after its last request a quiet application slows down busy ones. It
	// is short, so that an occasional health check costs them little.
	protectionTime = 500 * time.Millisecond
	// activeTime is how long after its last request an application's usage is remembered.
	activeTime = 2 * time.Second
	// usageMemory is the time over which a drop in usage takes effect. A rise counts immediately.
	usageMemory = time.Second
	// busyDivisor divides the paced rate to give the usage from which an application is busy. The
	// wide margin keeps a paced application from alternating between the two states.
	busyDivisor = 8
	// minDisparity is how many times the work of the quietest application a paced one may always do.
	// Applications with a similar load therefore do not slow each other down.
	minDisparity = 8
	// installments is the number of requests over which unpaid work is spread. Each request then
	// delays the next one by the average work of a request, so concurrent clients take turns
	// instead of starting together.
	installments = 8
	// maxCredit is how much unused time a paced application can save. It covers late timers.
	maxCredit = 2 * time.Millisecond
	// maxApplications bounds the registry, which otherwise grows each time the token file changes.
	maxApplications = 10 * token.MaxTokens
)

// Applications tracks how much work each application causes, and paces the busy ones while a much
// quieter one is active. An application that has the node to itself, or shares it only with
// similarly busy ones, is never paced.
//
// Applications starts no goroutine and is safe for concurrent use. A nil *Applications has only the
// nil Application.
type Applications struct {
	// DisablePacing leaves only the fairness of the limiters. Set it before the first request.
	DisablePacing bool

	rate       float64       // the cores that a paced application may use next to a very quiet one
	pacedRate  atomic.Uint64 // the bits of the float64 that currently replaces rate
	created    time.Time
	nextReview atomic.Int64 // a time.Duration since created

	byToken sync.Map // from the identity of a grant to its *Application

	mu         sync.Mutex // guards the fields below, and usage and lastActive of each Application
	count      int        // of byToken
	active     map[*Application]struct{}
	reviewedAt time.Duration
}

// pacedShare is the part of a node's cores that a paced application may use.
const pacedShare = 0.25

// NewApplications returns the registry for a node with the given number of cores.
func NewApplications(cores int) *Applications {
	return &Applications{
		rate:    pacedShare * float64(cores),
		created: time.Now(),
		active:  make(map[*Application]struct{}),
	}
}

// For returns the application that holds a grant. Tokens with the same name are one application,
// and each token without a name is its own. The result is nil if the grant cannot access keys.
func (s *Applications) For(grant token.Grant) *Application {
	if s == nil || grant.Role < token.Read {
		return nil
	}
	if grant.Name != "" {
		grant = token.Grant{Name: grant.Name}
	}
	if app, found := s.byToken.Load(grant); found {
		return app.(*Application)
	}
	return s.register(grant)
}

func (s *Applications) register(identity token.Grant) *Application {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.count == maxApplications {
		s.byToken.Clear() // an Application that is still in use keeps working
		s.count = 0
	}
	app, found := s.byToken.LoadOrStore(identity, &Application{all: s, gate: make(chan struct{}, 1)})
	if !found {
		s.count++
	}
	return app.(*Application)
}

// review marks app as active, updates all usages if that is due, and decides who is paced.
func (s *Applications) review(app *Application, now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active[app] = struct{}{}
	app.isActive.Store(true)
	app.lastActive = now
	if now-s.reviewedAt >= reviewInterval {
		s.updateUsage(now)
	}
	lowest := s.rate
	for a := range s.active {
		if now-a.lastActive <= protectionTime {
			lowest = min(lowest, a.usage)
		}
	}
	s.pacedRate.Store(math.Float64bits(max(s.rate, minDisparity*lowest)))
	isProtecting := !s.DisablePacing && lowest < s.rate/2
	for a := range s.active {
		a.setPaced(isProtecting && a.usage > max(s.rate/busyDivisor, minDisparity*lowest/2))
	}
}

// updateUsage converts the work since the last review into usage, and forgets idle applications.
// The caller holds s.mu.
func (s *Applications) updateUsage(now time.Duration) {
	elapsed := (now - s.reviewedAt).Seconds()
	weight := min(1, elapsed/usageMemory.Seconds())
	for a := range s.active {
		recent := time.Duration(a.work.Swap(0)).Seconds() / elapsed
		a.usage = max(recent, a.usage+weight*(recent-a.usage))
		if recent > 0 {
			a.lastActive = max(a.lastActive, s.reviewedAt)
		}
		if now-a.lastActive > activeTime {
			delete(s.active, a)
			a.isActive.Store(false)
			a.usage = 0
			a.setPaced(false)
		}
	}
	s.reviewedAt = now
	s.nextReview.Store(int64(now + reviewInterval))
}

// Application is the clients that share a token name. It is safe for concurrent use. All methods
// accept a nil receiver, which is never paced.
type Application struct {
	all      *Applications
	work     atomic.Int64 // a time.Duration, since the last review
	debt     atomic.Int64 // the work that pacing has yet to make up for
	isActive atomic.Bool
	isPaced  atomic.Bool

	usage      float64 // in cores
	lastActive time.Duration

	gate      chan struct{} // holds an element while a request is next in line, and guards nextStart
	nextStart time.Time
}

func (a *Application) setPaced(isPaced bool) {
	if a.isPaced.Swap(isPaced) != isPaced {
		a.debt.Store(0)
	}
}

// IsPaced reports whether Pace may wait. Large requests should then run in smaller steps.
func (a *Application) IsPaced() bool { return a != nil && a.isPaced.Load() }

// Charge records work that a request has caused. It does not block.
func (a *Application) Charge(work time.Duration) {
	if a == nil || work <= 0 {
		return
	}
	a.work.Add(int64(work))
	if a.isPaced.Load() {
		a.debt.Add(int64(work))
	}
	now := time.Since(a.all.created)
	if !a.isActive.Load() || int64(now) >= a.all.nextReview.Load() {
		a.all.review(a, now)
	}
}

// Pace waits until the application may start more work. It returns [errkind.ErrOverloaded] if that
// takes longer than wait, or the error of ctx. The caller should not hold anything that other
// applications need.
func (a *Application) Pace(ctx context.Context, wait time.Duration) error {
	if !a.IsPaced() {
		return nil
	}
	timeout := time.After(wait)
	select {
	case a.gate <- struct{}{}:
		defer func() { <-a.gate }()
	case <-ctx.Done():
		return ctx.Err()
	case <-timeout:
		return errkind.ErrOverloaded
	}
	if delay := time.Until(a.nextStart); delay > 0 {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout:
			return errkind.ErrOverloaded
		}
	}
	if earliest := time.Now().Add(-maxCredit); a.nextStart.Before(earliest) {
		a.nextStart = earliest
	}
	installment := a.debt.Load() / installments
	a.debt.Add(-installment)
	// The cap lets a single client continue without errors, however expensive its requests are.
	delay := time.Duration(float64(installment) / math.Float64frombits(a.all.pacedRate.Load()))
	a.nextStart = a.nextStart.Add(min(delay, MaxWait/2))
	return nil
}

type applicationKey struct{}

// WithApplication returns a context that carries app.
func WithApplication(ctx context.Context, app *Application) context.Context {
	if app == nil {
		return ctx
	}
	return context.WithValue(ctx, applicationKey{}, app)
}

// ApplicationOf returns the application that ctx carries, or nil.
func ApplicationOf(ctx context.Context) *Application {
	app, _ := ctx.Value(applicationKey{}).(*Application)
	return app
}
