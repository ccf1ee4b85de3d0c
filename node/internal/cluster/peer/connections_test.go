package peer

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/secret"
)

// A write must not arrive long after it was abandoned, because the key may have been deleted and
// its tombstone purged in the meantime.
func TestNothingIsSentOnceItIsGivenUp(t *testing.T) {
	t.Parallel()
	secrets, err := secret.Parse([]byte("the secret of the cluster"))
	if err != nil {
		t.Fatal(err)
	}
	identity := func(id string) *secret.Identity {
		i, err := secret.NewIdentity(secrets, "cluster", id, time.Now)
		if err != nil {
			t.Fatal(err)
		}
		return i
	}
	long := make([]byte, 8<<20) // more than fits into the buffers of a peer that reads nothing
	request := func(ctx context.Context, c *connections, address string) error {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, "", bytes.NewReader(long))
		if err != nil {
			return err
		}
		r.URL = c.url("peer", address, "/")
		response, err := c.RoundTrip(r)
		if err == nil {
			_ = response.Body.Close()
		}
		return err
	}
	piped := func(ctx context.Context, c *connections, address string) error {
		conn, err := c.dialPeer(ctx, c.url("peer", address, "/"))
		if err != nil {
			return err
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { _ = conn.SetWriteDeadline(time.Now()) })()
		_, err = conn.Write(long)
		return err
	}
	for name, tc := range map[string]struct {
		asking *secret.Identity
		peer   *tls.Config
		send   func(context.Context, *connections, string) error
	}{
		"request":            {send: request},
		"pipeline":           {send: piped},
		"protected request":  {identity("self"), identity("peer").Server(), request},
		"protected pipeline": {identity("self"), identity("peer").Server(), piped},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			ctx, giveUp := context.WithCancel(t.Context())
			defer giveUp()
			givenUp, end := make(chan struct{}), make(chan error, 1)
			go func() {
				conn, err := listener.Accept()
				if err != nil {
					end <- err
					return
				}
				defer conn.Close()
				if tc.peer != nil {
					if err := tls.Server(conn, tc.peer).Handshake(); err != nil {
						end <- err
						return
					}
				}
				time.AfterFunc(200*time.Millisecond, giveUp) // not earlier: who gives up before it is connected sends nothing
				<-givenUp
				_, err = io.Copy(io.Discard, conn)
				end <- err
			}()
			c := newConnections(tc.asking, nil)
			defer c.CloseIdleConnections()
			begun := time.Now()
			err = tc.send(ctx, c, listener.Addr().String())
			took := time.Since(begun)
			close(givenUp)
			if err == nil {
				t.Fatal("sent to a peer that reads nothing")
			}
			if took > 4*time.Second { // the last word of crypto/tls takes 5
				t.Errorf("it took %v to give up after 0.2 s", took)
			}
			if err := <-end; !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("the peer could read all that was under way, and then got %v, want a reset", err)
			}
		})
	}
}

func TestOnlyARejectedHandshakeCausesAWarningAboutTheSecret(t *testing.T) {
	t.Parallel()
	newIdentity := func() *secret.Identity {
		secrets, _ := secret.Parse([]byte(secret.Generate()))
		identity, err := secret.NewIdentity(secrets, "cluster", "peer", nil)
		if err != nil {
			t.Fatal(err)
		}
		return identity
	}
	stranger := newIdentity()
	closeAfter := func(sent string) func(*net.TCPConn) {
		return func(conn *net.TCPConn) {
			_, _ = io.WriteString(conn, sent)
			_ = conn.CloseWrite()
			_, _ = io.Copy(io.Discard, conn)
		}
	}
	for name, serve := range map[string]func(*net.TCPConn){
		"closed":       closeAfter(""),
		"truncated":    closeAfter("\x16\x03"),
		"reset":        func(conn *net.TCPConn) { _, _ = conn.Read(make([]byte, 1)) },
		"other secret": func(conn *net.TCPConn) { _ = tls.Server(conn, stranger.Server()).Handshake() },
	} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		go func() {
			if conn, err := listener.Accept(); err == nil {
				serve(conn.(*net.TCPConn))
				_ = conn.Close()
			}
		}()
		var log bytes.Buffer
		c := newConnections(newIdentity(), hclog.New(&hclog.LoggerOptions{Output: &log}))
		_, err = c.identifyNode(t.Context(), listener.Addr().String())
		if want := errors.Is(err, secret.ErrOtherSecret); err == nil || (log.Len() > 0) != want {
			t.Errorf("%s: got %v and the log %q; want a warning: %t", name, err, &log, want)
		}
	}
}
