package node

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/inprocess"
	"github.com/protocol7/snakes/node/sleep"
)

const (
	// inProcessHost stands for the embedded node. No other node can have a name below .invalid (RFC 6761).
	inProcessHost = "in-process.invalid"
	inProcessURL  = "http://" + inProcessHost
)

// createClient creates the clients that call the node within the process.
func (s *Server) createClient() {
	transport := &http.Transport{
		DialContext:           s.dial,
		ExpectContinueTimeout: time.Second,
		MaxIdleConnsPerHost:   64,
		IdleConnTimeout:       time.Minute,
		DisableCompression:    true,
	}
	s.http = &http.Client{Transport: serverTransport{transport, s}}
	s.client, _ = client.New(client.Config{Servers: []string{inProcessURL}, HTTPClient: s.http}) // the URL is valid
}

// serverTransport adds ErrStopped to the errors of requests that were waiting for the node when it stopped.
type serverTransport struct {
	*http.Transport
	server *Server
}

// RoundTrip implements http.RoundTripper.
func (t serverTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.Transport.RoundTrip(r)
	if err != nil && r.URL.Host == inProcessHost && sleep.IsClosed(t.server.done) {
		err = t.server.stoppedError()
	}
	return response, err
}

// dial connects to the embedded node, or over the network to any other address.
func (s *Server) dial(ctx context.Context, network, address string) (net.Conn, error) {
	switch {
	case address != inProcessHost+":80":
		return (&net.Dialer{Timeout: 2 * time.Second}).DialContext(ctx, network, address)
	case sleep.IsClosed(s.done):
		return nil, s.stoppedError()
	}
	return inprocess.Dial(s.conns, s.done), nil
}

// rewordedError is an error with another message.
type rewordedError struct {
	message string
	cause   error
}

// Error implements error.
func (e *rewordedError) Error() string { return e.message }

// Unwrap returns the original error.
func (e *rewordedError) Unwrap() error { return e.cause }

// nameFields rewords err, which may be nil, for an application that has set the fields of c.
func (c Config) nameFields(err error) error {
	if err == nil {
		return nil
	}
	commandLines := c.withDefaults().suggestProtection()
	problem, _, _ := strings.Cut(commandLines, "\n")
	advice := problem + "; set Config.SecretFile and Config.TokenFile, or Config.Insecure on a network that you trust"
	reword := func(text string) string { return inprocess.NameFields(strings.ReplaceAll(text, commandLines, advice)) }
	if usage, ok := errors.AsType[*UsageError](err); ok {
		for i, text := range usage.Problems {
			usage.Problems[i] = reword(text)
		}
	}
	return &rewordedError{reword(err.Error()), err}
}
