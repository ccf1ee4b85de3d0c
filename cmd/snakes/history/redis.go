package history

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
)

// sessionSeconds is the TTL of sessions. It is a hundred years, so that no wrong clock expires
// them.
const sessionSeconds = "3155760000"

// ErrNotSent means that there was no connection, so that the command had no effect.
var ErrNotSent = errors.New("no connection")

// Pool holds the idle Redis connections to one node. The zero value is ready to use.
type Pool struct {
	// Database is the database that the connections select.
	Database int

	mu   sync.Mutex
	idle []*redis.Conn
}

func (p *Pool) take() *redis.Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return nil
	}
	c := p.idle[len(p.idle)-1]
	p.idle = p.idle[:len(p.idle)-1]
	return c
}

func (p *Pool) put(c *redis.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, c)
}

// Close closes the idle connections. The pool stays usable.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.idle {
		_ = c.Close() // no command is in progress
	}
	p.idle = nil
}

// Do sends a Redis command once and returns its reply, which is nil if there is no value. It dials
// like e.HTTP does. The error is a redis.Refusal if the node rejected the command, and wraps
// ErrNotSent if the node did not get it. Do requires e.Redis, and is safe for concurrent use.
func (e Endpoint) Do(args ...string) ([]byte, error) {
	return e.withConn(func(c *redis.Conn) ([]byte, error) { return c.Do(args...) })
}

// Pipeline sends commands in one write and discards their replies. It returns an error unless all
// commands have succeeded.
func (e Endpoint) Pipeline(commands [][]string) error {
	var request []byte
	for _, args := range commands {
		request = redis.AppendCommand(request, args...)
	}
	_, err := e.withConn(func(c *redis.Conn) ([]byte, error) {
		if _, err := c.Write(request); err != nil {
			return nil, err
		}
		var refusal error
		for range commands {
			if _, err := c.ReadReply(); isRefusal(err) {
				refusal = err
			} else if err != nil {
				return nil, err
			}
		}
		return nil, refusal
	})
	return err
}

// withConn is Do for any exchange that leaves the connection in its initial state.
func (e Endpoint) withConn(exchange func(*redis.Conn) ([]byte, error)) ([]byte, error) {
	c, err := e.takeConn()
	if err != nil {
		return nil, err
	}
	reply, err := exchange(c)
	if err != nil && !isRefusal(err) {
		_ = c.Close()
		e.Redis.Close() // the node has probably exited, which broke the other connections too
		return nil, err
	}
	if refusal, ok := errors.AsType[redis.ServerError](err); ok && refusal.IsRetryable() {
		// A node that is not ready closes the connection, which would make the next outcome
		// unknown.
		_ = c.Close()
		return nil, err
	}
	reply = slices.Clone(reply) // the next command reuses its memory
	e.Redis.put(c)
	return reply, err
}

// takeConn returns an idle or new connection with a fresh deadline. The error wraps ErrNotSent.
func (e Endpoint) takeConn() (*redis.Conn, error) {
	c := e.Redis.take()
	if c == nil {
		var err error
		if c, err = e.dialRedis(); err != nil {
			return nil, errors.Join(ErrNotSent, err)
		}
	}
	_ = c.SetDeadline(time.Now().Add(requestTimeout)) // on a closed connection the command fails too
	return c, nil
}

func isRefusal(err error) bool {
	_, ok := errors.AsType[redis.ServerError](err)
	return ok
}

// dialRedis opens a connection and authenticates.
func (e Endpoint) dialRedis() (*redis.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	server, err := url.Parse(e.URL)
	if err != nil {
		return nil, err
	}
	address := server.Host
	if server.Port() == "" {
		address = net.JoinHostPort(server.Hostname(), server.Scheme) // the names of the default ports
	}
	dial := (&net.Dialer{}).DialContext
	settings := &tls.Config{}
	if t, ok := e.HTTP.Transport.(*http.Transport); ok {
		if t.DialContext != nil {
			dial = t.DialContext
		}
		// The first HTTP request changes the TLS settings. Only Transport.Clone synchronizes with it.
		if cloned := t.Clone().TLSClientConfig; cloned != nil {
			settings = cloned
		}
	}
	conn, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if server.Scheme == "https" {
		settings.ServerName = server.Hostname()
		settings.NextProtos = nil
		conn = tls.Client(conn, settings)
	}
	c := redis.NewConn(conn)
	if e.Token != "" {
		_ = c.SetDeadline(time.Now().Add(requestTimeout))
		if _, err := c.Do("AUTH", e.Token); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	if e.Redis != nil && e.Redis.Database != 0 {
		_ = c.SetDeadline(time.Now().Add(requestTimeout))
		if _, err := c.Do("SELECT", strconv.Itoa(e.Redis.Database)); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	return c, nil
}

// askRedis sends the command that is equivalent to an HTTP request with the given method. If renews
// is true, a read also renews the session's TTL.
func (e Endpoint) askRedis(method, key, body string, renews bool) Response {
	args := []string{"GET", key}
	done := http.StatusOK
	switch {
	case method == http.MethodPut:
		args = []string{"SET", key, body, "EX", sessionSeconds}
		done = http.StatusCreated
	case method == http.MethodDelete:
		args = []string{"DEL", key}
		done = http.StatusNoContent
	case method == http.MethodPost:
		args = []string{"INCR", key}
	case renews:
		args = []string{"GETEX", key, "EX", sessionSeconds}
	}
	reply, err := e.Do(args...)
	switch {
	case err != nil:
		return answerOfError(err)
	case reply == nil:
		done = http.StatusNotFound
	}
	return Response{Status: done, Body: string(reply), unversioned: true}
}

// answerOfError translates an error of Do into an Answer.
func answerOfError(err error) Response {
	if errors.Is(err, ErrNotSent) {
		return Response{Err: err, unsent: true}
	}
	if refusal, ok := errors.AsType[redis.ServerError](err); ok {
		return answerOf(refusal)
	}
	return Response{Err: err}
}

// RecordError records the outcome of a Redis command that has failed with err.
func (o *Operation) RecordError(err error) { answerOfError(err).fillIn(o) }

// answerOf translates an error reply into the equivalent HTTP response. After ERR it is unknown
// whether anything was written. Codes other than ERR, TRYAGAIN and LOADING are unexpected.
func answerOf(refusal redis.ServerError) Response {
	code, detail, _ := strings.Cut(string(refusal), " ")
	problem := struct {
		Detail  string `json:"detail"`
		Written any    `json:"written,omitempty"`
	}{Detail: detail}
	a := Response{Status: http.StatusServiceUnavailable}
	switch {
	case refusal.IsRetryable():
		problem.Written = false
	case code == "ERR":
	default:
		a.invalid = refusal
	}
	body, err := json.Marshal(problem)
	a.Body = string(body)
	a.invalid = errors.Join(a.invalid, err)
	return a
}
