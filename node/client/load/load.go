package load

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/sleep"
)

// DefaultTimeout is that of Config.
const DefaultTimeout = 10 * time.Second

// MaxConnections keeps a slip of the finger from taking all ports of a machine.
const MaxConnections = 10_000

// Config says what a load does. It is passed by value; Value must not be changed while the load
// runs.
type Config struct {
	// Servers are base URLs, http or https, at least one. "host:port" means "http://host:port".
	// Connections are spread over them in turn.
	Servers []string
	// Format is their API; nil means Snakes("", "").
	Format Format
	// Op is what to do with the keys. Get and Mix expect that all of them have values: none is a
	// failure.
	Op Op
	// Prefix is what all keys begin with; a number of nine digits follows. ASCII letters and
	// digits, and -._~:@ and slashes where servers take them.
	Prefix string
	// Keys chooses them; nil means Sequence(0).
	Keys Keys
	// Value is what Put stores.
	Value []byte
	// Dial connects to a server; nil means by TCP, and TLS for https. Each request is one Write,
	// but for what Message.Ask holds back.
	Dial func(ctx context.Context, server *url.URL) (net.Conn, error)
	// RootCAs are the certificates to trust of https servers; nil means those that the system
	// trusts.
	RootCAs *x509.CertPool
	// Token is shown with each request; empty means none.
	Token string
	// Connections is how many requests are under way at a time at most, 1 to MaxConnections.
	Connections int
	// Rate is how many requests are due in a second, all connections together; 0 means that each
	// connection sends the next one when it has an answer. A rate that the servers do not reach
	// shows in the latencies.
	Rate float64
	// Requests ends the load after so many requests, failed ones included; 0 means that only Stop
	// or ctx ends it.
	Requests uint64
	// Retry asks for a key again until it succeeds; only then it counts for Requests. Each
	// failure is counted.
	Retry bool
	// Reason returns what to count answers under that are none of success, by their status and
	// the beginning of their body, and never an empty text; nil means the status. It is called by
	// several goroutines at a time.
	Reason func(status int, body []byte) string
	// Timeout is how long to wait for a connection, and for an answer; 0 means DefaultTimeout.
	Timeout time.Duration
}

// Load is requests under way. It is safe for concurrent use.
type Load struct {
	cfg     Config
	servers []*url.URL
	started time.Time
	stop    context.CancelFunc

	ended       chan struct{} // closed when all connections have ended
	begun, done atomic.Uint64

	mu     sync.Mutex // guards the window; never held while blocking
	window Result
	cut    time.Time // when it began
}

// Start checks cfg and starts its connections, which end with ctx, with Stop, or after
// Config.Requests, and in any case after the answers to the requests under way, or 6 s, or
// Config.Timeout if that is less. Call Wait or Stop in any case: they release what the load
// holds. Servers that cannot be reached are failures of requests, no error of Start.
func Start(ctx context.Context, cfg Config) (*Load, error) {
	if cfg.Format == nil {
		cfg.Format = Snakes("", "")
	}
	if cfg.Keys == nil {
		cfg.Keys = Sequence(0)
	}
	cfg.Timeout = cmp.Or(cfg.Timeout, DefaultTimeout)
	if cfg.Dial == nil {
		cfg.Dial = func(ctx context.Context, server *url.URL) (net.Conn, error) {
			return dialServer(ctx, server, cfg.Timeout, cfg.RootCAs)
		}
	}
	if cfg.Value == nil {
		cfg.Value = []byte{} // a body, of no bytes
	}
	l := &Load{cfg: cfg, ended: make(chan struct{})}
	if err := l.checkConfig(); err != nil {
		return nil, fmt.Errorf("load: %w", err)
	}
	ctx, l.stop = context.WithCancel(ctx)
	l.started = time.Now()
	l.cut = l.started
	var connections sync.WaitGroup
	for i := range cfg.Connections {
		connections.Go(func() { newConnection(l, i).sendRequests(ctx) })
	}
	go func() {
		connections.Wait()
		close(l.ended)
	}()
	return l, nil
}

func (l *Load) checkConfig() error {
	var errs []error
	if len(l.cfg.Servers) == 0 {
		errs = append(errs, errors.New("there is no server"))
	}
	for _, text := range l.cfg.Servers {
		if !strings.Contains(text, "://") {
			text = "http://" + text
		}
		server, err := url.Parse(text)
		if err != nil || server.Scheme != "http" && server.Scheme != "https" || server.Host == "" {
			errs = append(errs, fmt.Errorf("server %q is no URL like http://127.0.0.1:9000", text))
			continue
		}
		server.Path = strings.TrimRight(server.EscapedPath(), "/")
		l.servers = append(l.servers, server)
	}
	if l.cfg.Connections < 1 || l.cfg.Connections > MaxConnections {
		errs = append(errs, fmt.Errorf("%d connections are not 1 to %d", l.cfg.Connections, MaxConnections))
	}
	if l.cfg.Rate < 0 {
		errs = append(errs, fmt.Errorf("a rate of %v is below zero", l.cfg.Rate))
	}
	if l.cfg.Timeout < 0 {
		errs = append(errs, fmt.Errorf("a timeout of %v is below zero", l.cfg.Timeout))
	}
	if strings.ContainsFunc(l.cfg.Prefix, func(c rune) bool {
		return (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && !strings.ContainsRune("-._~:@/", c)
	}) {
		errs = append(errs, fmt.Errorf("the prefix %q has other characters than ASCII letters, digits, -._~:@ and slashes", l.cfg.Prefix))
	}
	return errors.Join(errs...)
}

// Done returns how many requests have ended, failed ones included, in all windows.
func (l *Load) Done() uint64 { return l.done.Load() }

// Ended is closed when the load has ended, by itself, with its context, or by Stop.
func (l *Load) Ended() <-chan struct{} { return l.ended }

// Cut ends the window, returns it, and begins the next one.
func (l *Load) Cut() Result {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	window := l.window
	window.Elapsed = now.Sub(l.cut)
	l.window = Result{}
	l.cut = now
	return window
}

// Wait waits until the load has ended and returns its last window.
func (l *Load) Wait() Result {
	<-l.ended
	l.stop()
	return l.Cut()
}

// Stop ends the load, waits for the answers to the requests under way as Start says, and returns
// the last window, without them. Stopping twice is harmless.
func (l *Load) Stop() Result {
	window := l.Cut() // before, so that it has none of the time that stopping takes
	l.stop()
	<-l.ended
	return window
}

// awaitTurn waits until another request is due and returns when its latency begins to count, or
// false if there is none.
func (l *Load) awaitTurn(ctx context.Context) (time.Time, bool) {
	turn := l.begun.Add(1) - 1
	if l.cfg.Requests > 0 && turn >= l.cfg.Requests || ctx.Err() != nil {
		return time.Time{}, false
	}
	if l.cfg.Rate == 0 {
		return time.Now(), true
	}
	due := l.started.Add(time.Duration(float64(turn) / l.cfg.Rate * float64(time.Second)))
	if wait := time.Until(due); wait > 0 {
		// That the system wakes us late is no fault of the servers: the latency counts from then.
		ok := sleep.For(ctx, wait) == nil
		return time.Now(), ok
	}
	return due, true
}

func (l *Load) recordResult(took time.Duration, err error) {
	reason := reasonOf(err, l.cfg.Reason)
	l.mu.Lock()
	l.window.recordLatency(took, err, reason)
	l.mu.Unlock()
	l.done.Add(1)
}
