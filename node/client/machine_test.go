package client_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

// machine serves HTTP over in-memory connections, so that it works with fake time.
type machine struct {
	handler http.Handler

	mu     sync.Mutex   // guards the fields below
	server *http.Server // nil: it is down
	conns  chan net.Conn
}

func (m *machine) start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.conns = make(chan net.Conn)
	m.server = &http.Server{Handler: m.handler}
	go func(s *http.Server, l net.Listener) { _ = s.Serve(l) }(m.server, listener(m.conns)) // returns when the server closes
}

func (m *machine) stop() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.server != nil {
		_ = m.server.Close() // closes all connections
		m.server = nil
	}
}

func (m *machine) dial() (net.Conn, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.server == nil {
		return nil, errors.New("connection refused")
	}
	here, there := net.Pipe()
	m.conns <- there
	return here, nil
}

// listener accepts the connections that are sent to it.
type listener chan net.Conn

func (l listener) Accept() (net.Conn, error) {
	if conn, open := <-l; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}
func (l listener) Close() error   { close(l); return nil }
func (l listener) Addr() net.Addr { return &net.TCPAddr{} }

// machines maps HOST:PORT to the machines that a client can reach.
type machines map[string]*machine

// client returns a client for the given servers. The caller must close it before leaving the
// synctest bubble.
func (m machines) client(t *testing.T, servers ...string) *client.Client {
	t.Helper()
	dial := func(_ context.Context, _, address string) (net.Conn, error) { return m[address].dial() }
	return configured(t, client.Config{Servers: servers, HTTPClient: &http.Client{Transport: &http.Transport{DialContext: dial}}})
}
