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

	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/text"
)

// DefaultTimeout is the default of Config.Timeout.
const DefaultTimeout = 10 * time.Second

// MaxConnections keeps a typo from exhausting the machine's ephemeral ports.
const MaxConnections = 10_000

// Config describes a load. Value must not be modified while the load runs.
type Config struct {
	// Servers lists at least one http or https base URL. "host:port" means "http://host:port".
	// Connections are assigned to the servers round-robin.
	Servers []string
	// Format is the servers' API. Nil means Snakes("", "").
	Format Format
	// Op is the operation to perform. For Get and Mix, a missing key counts as a failure.
	Op Op
	// Prefix starts every key, and is followed by nine digits. It may contain ASCII letters, digits
	// and, if the servers accept them, the characters -._~:@/.
	Prefix string
	// Keys is the key distribution. Nil means Sequence(0).
	Keys Keys
	// Value is the value that Put stores.
	Value []byte
	// Dial connects to a server. Nil means TCP, with TLS for https. Each request is sent with a
	// single Write, except for a body that Message.ExpectContinue holds back.
	Dial func(ctx context.Context, server *url.URL) (net.Conn, error)
	// RootCAs are the certificate authorities trusted for https servers. Nil means the system
	// roots.
	RootCAs *x509.CertPool
	// Token, if not empty, is sent with each request as a bearer token.
	Token string
	// Connections is the maximum number of concurrent requests, from 1 to MaxConnections.
	Connections int
	// Rate is the total number of requests to schedule per second. If the servers cannot keep up,
	// the backlog shows as latency. Zero means that each connection sends its next request as soon
	// as it has a response.
	Rate float64
	// Requests is the number of requests, including failed ones, after which the load finishes.
	// Zero means that it runs until Stop is called or its context is done.
	Requests uint64
	// Retry repeats each request until it succeeds. Retries do not count toward Requests, but every
	// failure is recorded.
	Retry bool
	// Reason classifies an error response by its status and the start of its body, for
	// Result.Failed. It must be safe for concurrent use and must not return "". Nil means that the
	// status is used.
	Reason func(status int, body []byte) string
	// Timeout applies to connecting and to each request. Zero means DefaultTimeout.
	Timeout time.Duration
}

// Load is a running load. It is safe for concurrent use.
type Load struct {
	cfg     Config
	servers []*url.URL
	started time.Time
	stop    context.CancelFunc

	ended       chan struct{} // closed when all connections have finished
	begun, done atomic.Uint64

	mu     sync.Mutex // guards window and cut
	window Result
	cut    time.Time // the start of the window
}

// Start validates cfg and starts the load, which runs until ctx is done, Stop is called, or
// Config.Requests is reached. It then waits for outstanding responses, for at most 6 s or
// Config.Timeout. The caller must call Wait or Stop to release its resources. Unreachable servers
// cause failed requests, not an error from Start.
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
		cfg.Value = []byte{} // nil would mean no body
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
		errs = append(errs, errors.New("no server is configured"))
	}
	for _, address := range l.cfg.Servers {
		if !strings.Contains(address, "://") {
			address = "http://" + address
		}
		server, err := url.Parse(address)
		if err != nil || server.Scheme != "http" && server.Scheme != "https" || server.Host == "" {
			errs = append(errs,
				fmt.Errorf("server %q is not a URL such as http://127.0.0.1:9000", text.HidePassword(address)))
			continue
		}
		server.Path = strings.TrimRight(server.EscapedPath(), "/")
		l.servers = append(l.servers, server)
	}
	if l.cfg.Connections < 1 || l.cfg.Connections > MaxConnections {
		errs = append(errs, fmt.Errorf("%d connections: must be from 1 to %d", l.cfg.Connections, MaxConnections))
	}
	if l.cfg.Rate < 0 {
		errs = append(errs, fmt.Errorf("the rate %v must not be negative", l.cfg.Rate))
	}
	if l.cfg.Timeout < 0 {
		errs = append(errs, fmt.Errorf("the timeout %v must not be negative", l.cfg.Timeout))
	}
	if strings.ContainsFunc(l.cfg.Prefix, func(c rune) bool {
		isAlphanumeric := '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
		return !isAlphanumeric && !strings.ContainsRune("-._~:@/", c)
	}) {
		errs = append(errs,
			fmt.Errorf("the prefix %q may contain only ASCII letters, digits and -._~:@/", l.cfg.Prefix))
	}
	return errors.Join(errs...)
}

// Done returns the number of completed requests in all windows, including failed ones.
func (l *Load) Done() uint64 { return l.done.Load() }

// Ended returns a channel that is closed when the load has finished, for any reason.
func (l *Load) Ended() <-chan struct{} { return l.ended }

// Cut returns the current window and starts a new one.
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

// Wait waits until the load has finished and returns its last window.
func (l *Load) Wait() Result {
	<-l.ended
	l.stop()
	return l.Cut()
}

// Stop stops the load and waits for the outstanding responses; see [Start]. It returns the last
// window, which excludes those responses. It is safe to call Stop twice.
func (l *Load) Stop() Result {
	window := l.Cut() // first, so that the window excludes the time spent draining
	l.stop()
	<-l.ended
	return window
}

// awaitTurn waits until the next request is due, and returns the time from which its latency is
// measured. It returns false if the load is finished.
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
		// A late wake-up is not the servers' fault, so measure from the actual time.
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
