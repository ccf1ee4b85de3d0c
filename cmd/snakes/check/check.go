package check

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/node/client"
)

const (
	// DefaultRound is how long clients run before their results are checked. It is long enough to
	// contain a short fault, and short enough for the history to be checked quickly.
	DefaultRound = 10 * time.Second
	// DefaultLoad is low enough to barely affect the cluster's other clients.
	DefaultLoad = 20
	// DefaultRecovery is how long the check waits for a majority at the end of a run.
	DefaultRecovery = time.Minute
	// orderLimit is the timeout of the linearizability check for one key.
	orderLimit = 5 * time.Second
)

// Config configures a check. Servers and Prefix are required.
type Config struct {
	// Servers are base URLs, as in client.Config. Each server gets its own clients.
	Servers []string
	Token   string
	RootCAs *x509.CertPool
	// HTTPClient sends the requests, as in client.Config. If its transport is an *http.Transport,
	// some requests use clones of it.
	HTTPClient *http.Client
	// Prefix is the alphanumeric prefix of all test keys. No other key may start with it. Without Redis clients, it may
	// start with the prefix of a database, such as "9/".
	Prefix string
	// Load is the percentage of the time in which clients are active, from 1 to 100; 0 means
	// DefaultLoad. Clients pause less while responses are slow.
	Load int
	// Round and Recovery are DefaultRound and DefaultRecovery if they are 0.
	Round, Recovery time.Duration
	// Redis adds clients that use the Redis protocol for sessions, counters, messages and a lock.
	// Servers must then be nodes, not HTTP proxies.
	Redis bool
	// Database, unless 0, adds clients that run transactions in this database. They use the Redis
	// protocol too.
	Database int
	// DatabaseZero is like Database, for database 0.
	DatabaseZero bool
	// Keep is the path of the ledger file. If it is empty, the ledger is only in memory. See
	// Resume.
	Keep string
	// Progress, unless nil, is called a few times a second.
	Progress func(Progress)
	// Ignore, unless nil, is called with each violation, one call at a time. If it returns true,
	// the violation is left out of the result and the run continues.
	Ignore func(history.Violation) bool
}

// Progress is the current state of a run.
type Progress struct {
	Counts
	// Down lists the names of the members that do not respond, or that others do not consider
	// alive.
	Down []string
	// Waiting is true if the clients have stopped, and no server serves the final reads.
	Waiting bool
}

// Counts holds the statistics of a run.
type Counts struct {
	Operations uint64 `json:"operations"`
	Refused    uint64 `json:"refused"` // requests that were rejected, or whose connection failed
	Late       uint64 `json:"late"`    // requests without a response within history.ClientTimeout
	// Outages is how many times a member went down.
	Outages int `json:"outages"`
	// Undecided is the number of keys whose linearizability check timed out.
	Undecided int `json:"undecided,omitempty"`
}

// Result is the outcome of a run.
type Result struct {
	Counts
	// Prefix is the prefix of all keys of the run.
	Prefix string `json:"prefix"`
	// RedisPrefix precedes Prefix in the HTTP names of the keys of Redis clients. It is "" without Config.Redis.
	RedisPrefix string `json:"-"`
	// Messages is the number of published messages that subscribers have received.
	Messages uint64 `json:"messages"`
	// Transactions is the number of successful transactions in Config.Database.
	Transactions int64 `json:"transactions,omitempty"`
	// Slowest is the highest latency of a successful request.
	Slowest time.Duration `json:"-"`
	// Violations lists the violations, with lost writes first.
	Violations []history.Violation `json:"wrong"`
	// Recovered is true if every key could be read at the end, so that all acknowledged writes were
	// verified.
	Recovered bool `json:"recovered"`
	// Cleaned is true if all keys of the run were deleted, and the ledger file was removed.
	Cleaned bool `json:"cleaned"`
	// History has the operations of the last round, except those on the ledger and the lock.
	History *history.History `json:"-"`
}

// run is a check in progress.
type run struct {
	Config
	each       []*client.Client // each[i] prefers server i, and fails over to the others
	single     []*client.Client // single[i] only uses server i
	endpoints  []history.Endpoint
	inDatabase []history.Endpoint // for Config.Database, or nil
	members    *observer
	ledger     *ledger
	locks      *lockers
	mutex      *lockers // the lock of the Redis clients
	copies     *copies
	messages   *messageChecker
	scenarios  *scenarios
	Result
}

// Run checks the cluster until ctx is done or a violation is found. It returns an error if the
// check cannot start, or if the ledger file cannot be written.
func Run(ctx context.Context, cfg Config) (Result, error) {
	r, err := newRun(cfg)
	if err != nil {
		return Result{}, err
	}
	defer r.closeClients()
	if cfg.Redis {
		if err := checkRedis(r.endpoints, "GET", cfg.Prefix); err != nil {
			return Result{}, err
		}
		if err := r.findRedisPrefix(context.WithoutCancel(ctx)); err != nil {
			return Result{}, err
		}
	}
	if cfg.Database != 0 || cfg.DatabaseZero {
		if err := r.connectToDatabase(); err != nil {
			return Result{}, err
		}
	}
	if cfg.Keep != "" {
		if err := r.ledger.createFile(cfg.Keep); err != nil {
			return Result{}, err
		}
	}
	observing, stopObserving := context.WithCancel(context.WithoutCancel(ctx))
	observed := r.members.startPolling(observing)
	r.members.awaitFirstView(ctx)
	working, stop := context.WithCancel(ctx)
	r.ledger.startWriters(working)
	hasEvents := cfg.Redis && r.scenarios.areEventsEnabled()
	r.messages.takesBreaks = hasEvents
	r.messages.start(working, r.single, r.endpoints, r.Config.Prefix, r.Load)
	startLockers(working, r.locks, r.each, r.locks.holdLock)
	if cfg.Redis {
		startLockers(working, r.mutex, r.endpoints, r.mutex.holdRedisLock)
		r.scenarios.start(working, r.single, hasEvents)
	}
	for n := 0; working.Err() == nil && len(r.Violations) == 0; n++ {
		r.runRound(working, n)
		r.compareCopies(working)
		if r.collectViolations() != nil {
			stop()
		}
	}
	stop()
	r.ledger.work.Wait()
	r.locks.work.Wait()
	r.mutex.work.Wait()
	r.messages.work.Wait()
	r.scenarios.work.Wait()
	r.awaitCopies(context.WithoutCancel(ctx))
	r.members.awaitVerdict()
	err = r.compareLedger(context.WithoutCancel(ctx))
	stopObserving()
	observed()
	r.Counts, r.Slowest = r.members.currentCounts()
	return r.Result, err
}

// report adds the violations that Config.Ignore does not exclude to the result.
func (r *run) report(violations ...history.Violation) {
	r.Violations = append(r.Violations, r.withoutIgnored(violations)...)
}

func (r *run) withoutIgnored(violations []history.Violation) []history.Violation {
	if r.Ignore == nil {
		return violations
	}
	return slices.DeleteFunc(slices.Clone(violations), r.Ignore)
}

// collectViolations reports the violations that the ledger, the locks and the observer have found
// since the last call. It returns the error of the ledger file, if any.
func (r *run) collectViolations() error {
	lost, err := r.ledger.takeViolations()
	r.Violations = slices.Concat(r.withoutIgnored(lost), r.Violations)
	r.report(r.locks.takeViolations()...)
	r.report(r.mutex.takeViolations()...)
	wrong, received := r.messages.takeViolations(time.Now())
	r.Messages = received
	r.report(wrong...)
	r.report(r.scenarios.takeViolations(time.Now())...)
	r.report(r.members.judgeFailures(time.Now())...)
	return err
}

// Resume verifies that the cluster still has the writes in a ledger file. If so, it deletes the
// test keys and the file. It takes the prefix from the file, and ignores cfg.Prefix.
func Resume(ctx context.Context, cfg Config, path string) (Result, error) {
	prefix, entries, err := readLedger(path)
	if err != nil {
		return Result{}, err
	}
	cfg.Prefix = prefix
	r, err := newRun(cfg)
	if err != nil {
		return Result{}, err
	}
	defer r.closeClients()
	r.ledger.entries = entries
	r.ledger.path = path
	err = r.compareLedger(ctx)
	r.Counts, r.Slowest = r.members.currentCounts()
	return r.Result, err
}

// compareLedger reads all keys of the ledger. If all reads succeed and the run has found no
// violation, it deletes the ledger file and all test keys. It only returns errors of the file.
func (r *run) compareLedger(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.Recovery)
	defer cancel()
	if r.Recovered {
		r.Recovered = r.ledger.compareAll(ctx) == nil
	}
	err := r.collectViolations()
	done := r.Recovered && len(r.Violations) == 0 // otherwise the keys are kept for diagnosis
	// Remove the file first, because a later Resume would report the deleted keys as lost.
	if closeErr := r.ledger.closeFile(done); closeErr != nil || !done {
		return errors.Join(err, closeErr)
	}
	r.Cleaned = r.deleteKeys(ctx, r.Config.Prefix) == nil
	return err
}

func newRun(cfg Config) (*run, error) {
	cfg.Round = cmp.Or(cfg.Round, DefaultRound)
	cfg.Load = cmp.Or(cfg.Load, DefaultLoad)
	cfg.Recovery = cmp.Or(cfg.Recovery, DefaultRecovery)
	if cfg.Load < 1 || cfg.Load > 100 {
		return nil, fmt.Errorf("the load must be between 1 and 100 percent, not %d", cfg.Load)
	}
	access := client.Config{Servers: cfg.Servers, Token: cfg.Token, RootCAs: cfg.RootCAs, HTTPClient: cfg.HTTPClient}
	all, err := client.New(access)
	if err != nil {
		return nil, err
	}
	r := &run{Config: cfg, Result: Result{Prefix: cfg.Prefix, Recovered: true}}
	urls := all.Servers()
	var ledgerEndpoints []history.Endpoint
	for i, url := range urls {
		access.Servers = slices.Concat(urls[i:], urls[:i])
		each, err := client.New(access)
		access.Servers = urls[i : i+1]
		single, err2 := client.New(access)
		if err := errors.Join(err, err2); err != nil {
			return nil, err
		}
		r.each = append(r.each, each)
		r.single = append(r.single, single)
		endpoint := history.Endpoint{URL: url, HTTP: newHTTP(cfg), Token: cfg.Token}
		if cfg.Redis {
			endpoint.Redis = &history.Pool{}
		}
		r.endpoints = append(r.endpoints, endpoint)
		// The ledger keeps writing while a round stops its clients, so it must not share their
		// connections.
		ledgerEndpoints = append(ledgerEndpoints, history.Endpoint{URL: url, HTTP: newHTTP(cfg), Token: cfg.Token})
	}
	r.members = newObserver(r.single)
	r.messages = newMessages()
	r.scenarios = newScenarios(cfg, r.endpoints)
	r.ledger = newLedger(cfg, ledgerEndpoints, r.members)
	r.locks = &lockers{name: cfg.Prefix + "lock", maxHold: maxHold * DefaultLoad / time.Duration(cfg.Load)}
	r.mutex = &lockers{name: cfg.Prefix + "mutex", maxHold: r.locks.maxHold}
	r.copies = &copies{servers: r.single, prefix: cfg.Prefix, deleted: map[string]bool{}}
	return r, nil
}

func (r *run) closeClients() {
	for _, e := range r.inDatabase {
		e.Redis.Close()
	}
	for i := range r.endpoints {
		r.each[i].Close()
		r.single[i].Close()
		r.endpoints[i].HTTP.CloseIdleConnections()
		r.ledger.endpoints[i].HTTP.CloseIdleConnections()
		if r.Redis {
			r.endpoints[i].Redis.Close()
		}
	}
}

// checkRedis returns an error if a reachable server does not accept this client's Redis commands.
func checkRedis(endpoints []history.Endpoint, probe ...string) error {
	for _, e := range endpoints {
		_, err := e.Do(probe...)
		refusal, refused := errors.AsType[redis.ServerError](err)
		switch {
		case errors.Is(err, redis.ErrProtocol):
			return fmt.Errorf("%s does not accept Redis commands: %w; "+
				"it must be a node, not an HTTP proxy", e.URL, err)
		case refused && !refusal.IsRetryable():
			return fmt.Errorf("%s rejects Redis commands: %w", e.URL, err)
		}
	}
	return nil
}

// newHTTP returns a client with its own connection pool, for the requests to one server.
func newHTTP(cfg Config) *http.Client {
	own := http.DefaultTransport.(*http.Transport).Clone()
	own.MaxIdleConnsPerHost = 16
	own.DisableCompression = true
	own.TLSClientConfig = &tls.Config{RootCAs: cfg.RootCAs}
	c := &http.Client{
		Transport:     own,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	if cfg.HTTPClient != nil {
		c.Transport = cmp.Or(cfg.HTTPClient.Transport, http.DefaultTransport)
		if shared, ok := c.Transport.(*http.Transport); ok {
			c.Transport = shared.Clone()
		}
	}
	return c
}
