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

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/node/client/redis"
)

const (
	// DefaultRound is how long clients work before what they were told is checked: long enough for
	// faults to come and go in the middle, short enough for a history that is checked in a moment.
	DefaultRound = 10 * time.Second
	// DefaultLoad is so low that the users of a cluster hardly notice.
	DefaultLoad = 20
	// DefaultRecovery is how long a cluster may take, when the time is over, until it serves again.
	DefaultRecovery = time.Minute
	// orderLimit is how long the search for an order of one key's operations may take.
	orderLimit = 5 * time.Second
)

// Config says what to check. Servers and Prefix are needed.
type Config struct {
	// Servers are base URLs as those of client.Config, each of which gets clients of its own.
	Servers []string
	Token   string
	RootCAs *x509.CertPool
	// HTTPClient sends the requests, as in client.Config. If its transport is an *http.Transport, some
	// requests use clones of it.
	HTTPClient *http.Client
	// Prefix is what the keys begin with, of letters and digits. No other keys begin so.
	Prefix string
	// Load is the part of the time in which clients work, in percent, 1 to 100; 0 means
	// DefaultLoad. While answers are slow, they pause less.
	Load int
	// Round and Recovery are DefaultRound and DefaultRecovery if they are 0.
	Round, Recovery time.Duration
	// Redis has some clients use the Redis protocol: they keep sessions, count, and take a lock.
	// Then Servers are nodes, no proxies.
	Redis bool
	// Keep is the file of the ledger, empty if it is in memory only. See Resume.
	Keep string
	// Progress, unless nil, is called a few times a second.
	Progress func(Progress)
}

// Progress is how far a run is.
type Progress struct {
	Counts
	// Down are the names of members that do not answer, or that others do not see alive.
	Down []string
	// Waiting: the clients have stopped, and no server answers them.
	Waiting bool
}

// Counts is what the clients have done so far.
type Counts struct {
	Operations uint64 `json:"operations"`
	Refused    uint64 `json:"refused"` // not served, as an answer or a closed port says
	Late       uint64 `json:"late"`    // no answer within history.Patience
	// Outages is how many times a member went down.
	Outages int `json:"outages"`
	// Undecided is the number of keys whose linearizability check timed out.
	Undecided int `json:"undecided,omitempty"`
	// LegacyRounds is the number of rounds in which a member may have run a release before 1.2.0. Such
	// rounds allow a plain write to take effect twice, and do not check mixed keys.
	LegacyRounds int `json:"legacy_rounds,omitempty"`
}

// Result is what came of a run.
type Result struct {
	Counts
	// Prefix is what all keys of the run begin with.
	Prefix string `json:"prefix"`
	// Slowest is the longest time after which a request was served.
	Slowest time.Duration `json:"-"`
	// Wrong are the answers that no correct cluster gives, the most telling first.
	Wrong []string `json:"wrong"`
	// Recovered: every key could be read in the end, so that all acknowledged writes were compared.
	Recovered bool `json:"recovered"`
	// Cleaned: all keys of the run were deleted, and its file removed.
	Cleaned bool `json:"cleaned"`
	// History has the operations of the last round, except those on the ledger and the lock.
	History *history.History `json:"-"`
}

// run is a check that is under way.
type run struct {
	Config
	each      []*client.Client // of all servers, each of another one first
	single    []*client.Client // of one server each
	endpoints []history.Endpoint
	members   *observer
	ledger    *ledger
	locks     *lockers
	mutex     *lockers // a lock that clients take by Redis commands
	copies    *copies
	Result
}

// Run checks the cluster until ctx ends or something is wrong. The error says why there is no
// result, or why the file to keep could not be written.
func Run(ctx context.Context, cfg Config) (Result, error) {
	r, err := newRun(cfg)
	if err != nil {
		return Result{}, err
	}
	defer r.closeClients()
	if cfg.Redis {
		if err := r.checkRedis(); err != nil {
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
	takeTurns(working, r.locks, r.each, r.locks.holdLock)
	if cfg.Redis {
		takeTurns(working, r.mutex, r.endpoints, r.mutex.holdRedisLock)
	}
	for n := 0; working.Err() == nil && len(r.Wrong) == 0; n++ {
		r.runRound(working, n)
		r.compareCopies(working)
		if r.collectWrong() != nil {
			stop()
		}
	}
	stop()
	r.ledger.work.Wait()
	r.locks.work.Wait()
	r.mutex.work.Wait()
	r.awaitCopies(context.WithoutCancel(ctx))
	r.members.awaitVerdict()
	err = r.compareLedger(context.WithoutCancel(ctx))
	stopObserving()
	observed()
	r.Counts, r.Slowest = r.members.currentCounts()
	return r.Result, err
}

// collectWrong adds to Wrong what was found since the last time, and returns why the file of the
// ledger could not be written.
func (r *run) collectWrong() error {
	lost, err := r.ledger.takeWrong()
	r.Wrong = slices.Concat(lost, r.Wrong, r.locks.takeWrong(), r.mutex.takeWrong(), r.members.judgeFailures(time.Now()))
	return err
}

// Resume compares what a file of the ledger says with what the cluster has, and deletes the keys
// and the file if nothing is wrong. The Prefix is that of the file.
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

// compareLedger reads all keys of the ledger. If each could be read, and nothing is wrong in this
// run, it deletes the file and all keys. The error is that of the file.
func (r *run) compareLedger(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.Recovery)
	defer cancel()
	if r.Recovered {
		r.Recovered = r.ledger.compareAll(ctx) == nil
	}
	err := r.collectWrong()
	done := r.Recovered && len(r.Wrong) == 0 // otherwise what is there may help to find out why
	// The file goes first: whoever compares it later would take deleted keys for lost ones.
	if closeErr := r.ledger.closeFile(done); closeErr != nil || !done {
		return errors.Join(err, closeErr)
	}
	_, deleteErr := r.each[0].DeletePrefix(ctx, client.PrefixDeletion{Prefix: r.Config.Prefix})
	r.Cleaned = deleteErr == nil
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
		// The ledger keeps writing while a round stops its clients, so it must not share their connections.
		ledgerEndpoints = append(ledgerEndpoints, history.Endpoint{URL: url, HTTP: newHTTP(cfg), Token: cfg.Token})
	}
	r.members = newObserver(r.single)
	r.ledger = newLedger(cfg, ledgerEndpoints, r.members)
	r.locks = &lockers{name: cfg.Prefix + "lock", maxHold: maxHold * DefaultLoad / time.Duration(cfg.Load)}
	r.mutex = &lockers{name: cfg.Prefix + "mutex", maxHold: r.locks.maxHold}
	r.copies = &copies{servers: r.single, prefix: cfg.Prefix, deleted: map[string]bool{}}
	return r, nil
}

func (r *run) closeClients() {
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
func (r *run) checkRedis() error {
	for _, e := range r.endpoints {
		_, err := e.Do("GET", r.Config.Prefix)
		refusal, refused := errors.AsType[redis.Refusal](err)
		switch {
		case errors.Is(err, redis.ErrProtocol):
			return fmt.Errorf("%s does not accept Redis commands: %w; it must be a node of release 1.1.0 or later, not an HTTP proxy", e.URL, err)
		case refused && !refusal.IsForNow():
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
	c := &http.Client{Transport: own, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	if cfg.HTTPClient != nil {
		c.Transport = cmp.Or(cfg.HTTPClient.Transport, http.DefaultTransport)
		if shared, ok := c.Transport.(*http.Transport); ok {
			c.Transport = shared.Clone()
		}
	}
	return c
}
