//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/load"
)

// storeRequest is a write or a read of one key.
type storeRequest struct {
	isWrite bool
	isCount bool // a write that adds one to the number under the key
	isLocal bool // a read that any server may serve from its local copy
	key     string
	value   []byte // of a write
}

// storeConn is a connection to a store that does not speak HTTP.
type storeConn interface {
	requestConn
	// checkReady returns nil if the server can serve requests together with the others of its
	// cluster, which has this number of servers.
	checkReady(servers int) error
}

// requestConn is a connection for reads and writes of keys. Only one goroutine may use it.
type requestConn interface {
	net.Conn
	sendRequest(r storeRequest) error
	// readResponse returns the next response, with the status that it would have in HTTP. The body
	// is valid until the next call.
	readResponse() (status int, body []byte, err error)
}

// newStore returns a system that does not speak HTTP, with a server on each of ports. open performs
// the store's handshake on a new connection.
func newStore(name string, ports []int, open func(net.Conn) (storeConn, error)) *system {
	return &system{
		name: name, servers: loopbackURLs(ports), format: formatStoreRequests,
		dial: func(ctx context.Context, server *url.URL) (net.Conn, error) {
			store, err := dialStore(ctx, server.Host, open)
			if err != nil {
				return nil, err
			}
			return &translatedConn{storeConn: store}, nil
		},
		ready: func(ctx context.Context, servers []string) error {
			for _, server := range servers {
				store, err := dialStore(ctx, strings.TrimPrefix(server, "http://"), open)
				if err == nil {
					err = errors.Join(store.checkReady(len(servers)), store.Close())
				}
				if err != nil {
					return fmt.Errorf("%s: %w", server, err)
				}
			}
			return nil
		},
	}
}

func dialStore(ctx context.Context, address string, open func(net.Conn) (storeConn, error)) (storeConn, error) {
	conn, err := (&net.Dialer{Timeout: load.DefaultTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if err := conn.SetDeadline(time.Now().Add(load.DefaultTimeout)); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	store, err := open(conn)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return store, nil
}

// localRead follows the key in the target of a request whose isLocal is set.
const localRead = "?r=1"

// formatStoreRequests returns the requests that a translatedConn reads. Writes have no level,
// because each of the stores acknowledges all writes alike.
func formatStoreRequests(read, _ string) load.Format {
	return func(op load.Op, key string, value []byte) load.Message {
		switch {
		case op != load.Get:
			return load.Message{Method: http.MethodPut, Target: "/" + key, Body: value}
		case read == "1":
			return load.Message{Method: http.MethodGet, Target: "/" + key + localRead}
		}
		return load.Message{Method: http.MethodGet, Target: "/" + key}
	}
}

// formatIncrement returns the request that adds one to the number under a key, for snakes and for a
// translatedConn.
func formatIncrement(_ load.Op, key string, _ []byte) load.Message {
	return load.Message{Method: http.MethodPost, Target: "/" + key + "?add=1"}
}

// translatedConn speaks HTTP to the load generator and the native protocol to a store, so that all
// stores are driven and measured in the same way. The translation costs the client about a
// microsecond of CPU time. It is not safe for concurrent use.
type translatedConn struct {
	storeConn
	response []byte // in HTTP; the next one reuses its memory
	unread   []byte // the part of response that Read has not returned yet
}

// Write implements net.Conn. It takes one whole request of formatStoreRequests or formatIncrement.
func (c *translatedConn) Write(request []byte) (int, error) {
	head, value, _ := bytes.Cut(request, []byte("\r\n\r\n"))
	method, target, _ := strings.Cut(string(head[:bytes.IndexByte(head, '\r')]), " /")
	target, _, _ = strings.Cut(target, " ")
	key, query, _ := strings.Cut(target, "?")
	return len(request), c.sendRequest(storeRequest{
		isWrite: method != http.MethodGet,
		isCount: method == http.MethodPost,
		isLocal: "?"+query == localRead,
		key:     key,
		value:   value,
	})
}

// Read implements net.Conn.
func (c *translatedConn) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		status, body, err := c.readResponse()
		if err != nil {
			return 0, err
		}
		c.response = fmt.Appendf(c.response[:0], "HTTP/1.1 %d \r\nContent-Length: %d\r\n\r\n", status, len(body))
		c.response = append(c.response, body...)
		c.unread = c.response
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}
