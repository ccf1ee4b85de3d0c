//go:build system

package overload

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

var (
	sessionValue = strings.Repeat("v", 1000)
	// errRejected is an error reply, after which the connection remains usable.
	errRejected = errors.New("the node rejected the request")
)

// pool sends reads and writes over TLS. It opens a connection whenever none is idle, and closes one after a timeout.
type pool struct {
	address string
	isHTTP  bool
	timeout time.Duration
	token   string
	config  *tls.Config

	requests        sync.WaitGroup
	running, served atomic.Int64

	mu   sync.Mutex // guards idle
	idle []*pooledConn
}

type pooledConn struct {
	tcp       net.Conn
	roundTrip func(key string, isWrite bool) error
}

func newPool(n *cluster.Node, address string, isHTTP bool, timeout time.Duration) *pool {
	p := &pool{address: address, isHTTP: isHTTP, timeout: timeout}
	p.token, p.config = n.Credentials()
	p.config.ServerName = n.Host
	return p
}

func (p *pool) close() {
	p.requests.Wait()
	for _, c := range p.idle {
		c.tcp.Close()
	}
}

func (p *pool) dial() (*pooledConn, error) {
	tcp, err := net.DialTimeout("tcp", p.address, p.timeout)
	if err != nil {
		return nil, err
	}
	if p.isHTTP {
		return &pooledConn{tcp, p.speakHTTP(tls.Client(tcp, p.config))}, nil
	}
	return &pooledConn{tcp, p.speakRedis(tls.Client(tcp, p.config))}, nil
}

func (p *pool) speakRedis(conn net.Conn) func(string, bool) error {
	c := redis.NewConn(conn)
	authenticate := sync.OnceValues(func() ([]byte, error) { return c.Do("AUTH", p.token) })
	return func(key string, isWrite bool) error {
		_, err := authenticate()
		switch {
		case err != nil:
			return err
		case isWrite:
			_, err = c.Do("SET", key, sessionValue)
		default:
			_, err = c.Do("GET", key)
		}
		if _, isReply := errors.AsType[redis.ServerError](err); isReply {
			return errRejected
		}
		return err
	}
}

func (p *pool) speakHTTP(conn net.Conn) func(string, bool) error {
	responses := bufio.NewReader(conn)
	return func(key string, isWrite bool) error {
		method, body := http.MethodGet, ""
		if isWrite {
			method, body = http.MethodPut, sessionValue
		}
		const format = "%s /%s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s"
		if _, err := fmt.Fprintf(conn, format, method, key, p.address, p.token, len(body), body); err != nil {
			return err
		}
		response, err := http.ReadResponse(responses, nil)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, response.Body)
		if err == nil && response.StatusCode/100 != 2 && (isWrite || response.StatusCode != http.StatusNotFound) {
			return errRejected
		}
		return err
	}
}

// sendOn sends one request on c, or on a new connection if c is nil.
func (p *pool) sendOn(c *pooledConn) (err error) {
	deadline := time.Now().Add(p.timeout)
	if c == nil {
		if c, err = p.dial(); err != nil {
			return err
		}
	}
	err = errors.Join(c.tcp.SetDeadline(deadline), c.roundTrip(fmt.Sprint("k", rand.IntN(1000)), rand.IntN(2) == 0))
	if err == nil {
		p.served.Add(1)
	} else if !errors.Is(err, errRejected) {
		c.tcp.Close()
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, c)
	return err
}

func (p *pool) takeIdle() (c *pooledConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.idle) - 1; last >= 0 {
		c = p.idle[last]
		p.idle = p.idle[:last]
	}
	return c
}

// sendWithRetries tries one request up to three times.
func (p *pool) sendWithRetries() {
	defer p.running.Add(-1)
	for try := 0; try < 3 && p.sendOn(p.takeIdle()) != nil; try++ {
		time.Sleep(rand.N(50 * time.Millisecond))
	}
}

// offer starts requests at a rate for the time d, and returns the successes per second. It skips a request while
// maxRunning others are in progress.
func (p *pool) offer(rate float64, maxRunning int64, d time.Duration) float64 {
	before := p.served.Load()
	began := time.Now()
	for offered := 0.0; time.Since(began) < d; time.Sleep(time.Millisecond) {
		for due := rate * time.Since(began).Seconds(); offered < due; offered++ {
			if p.running.Load() < maxRunning {
				p.running.Add(1)
				p.requests.Go(p.sendWithRetries)
			}
		}
	}
	return float64(p.served.Load()-before) / time.Since(began).Seconds()
}
