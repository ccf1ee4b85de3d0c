//go:build e2e

package load

import (
	"context"
	"net"
	"testing"
	"time"
)

func TestASilentServerDoesNotKeepALoadFromEnding(t *testing.T) {
	t.Parallel() // it only waits
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close() // stops the load in any case
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	l, err := Start(ctx, Config{Servers: []string{silent.Addr().String()}, Connections: 1, Timeout: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	conn, err := silent.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Read(make([]byte, 1)); err != nil { // the request is in flight
		t.Fatal(err)
	}
	cancel()
	select {
	case <-l.Ended():
	case <-time.After(3 * drainTimeout):
		t.Errorf("the load has not ended %v after its context", 3*drainTimeout)
	}
}
