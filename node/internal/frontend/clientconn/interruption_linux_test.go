package clientconn

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

func TestAPauseAffectsOnlyOlderConnectionsAndOnlyForAWhile(t *testing.T) {
	start := time.Now()
	at := func(seconds float64) time.Time { return start.Add(time.Duration(seconds * float64(time.Second))) }
	for _, test := range []struct {
		name                   string
		pause, accepted, write float64
		want                   bool
	}{
		{"short pause", 0.9, -5, 0.9, false},
		{"write runs before the heartbeat", 10, -5, 10, true},
		{"connection from the backlog", 10, 10.1, 10.2, true},
		{"new connection", 10, 11.5, 11.6, false},
		{"late retransmission", 10, -5, 20, true},
		{"after the last retransmission", 10, -5, 22, false},
		{"retransmission after a long pause", 3600, -5, 3720, true},
		{"long after a long pause", 3600, -5, 3725, false},
	} {
		var i Interruptions
		i.heartbeat.Store(&start)
		for s := test.pause; s < test.write; s += 0.2 {
			i.beat(at(s))
		}
		if got := i.affecting(at(test.accepted), at(test.write), at(test.write)) != 0; got != test.want {
			t.Errorf("%s: got affected=%v, want %v", test.name, got, test.want)
		}
	}
}

func TestLosingTheMajorityIsAnInterruption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var i Interruptions
		var hasMajority atomic.Bool
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go i.Watch(ctx, hasMajority.Load)
		old := time.Now()
		expect := func(when string, accepted time.Time, want bool) {
			t.Helper()
			if got := i.affecting(accepted, time.Now(), time.Now()) != 0; got != want {
				t.Errorf("%s: got affected=%v, want %v", when, got, want)
			}
		}
		time.Sleep(3 * time.Second)
		expect("while starting", old, false)
		hasMajority.Store(true)
		time.Sleep(3 * time.Second)
		expect("in normal operation", old, false)
		hasMajority.Store(false)
		time.Sleep(15 * time.Second)
		during := time.Now()
		time.Sleep(15 * time.Second)
		expect("during the outage", old, true)
		expect("connected during the outage", during, false)
		hasMajority.Store(true)
		time.Sleep(30 * time.Second)
		expect("while retransmissions may arrive", old, true)
		time.Sleep(10 * time.Second)
		expect("afterwards", old, false)
	})
}

func TestOnlyAClientThatHungUpAfterAnInterruptionIsRejected(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	limiter := NewLimiter()
	connect := func() (*net.TCPConn, *Tracked) {
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		accepted, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		server, _ := limiter.tryAdd(accepted)
		t.Cleanup(func() { _, _ = client.Close(), server.Close() })
		if _, err := client.Write([]byte("unread")); err != nil {
			t.Fatal(err)
		}
		return client.(*net.TCPConn), server
	}
	_, waiting := connect()
	client, gone := connect()
	if err := client.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if err := gone.CheckAbandoned(time.Now()); err != nil {
		t.Errorf("half-closed in normal operation: got %v, want nil", err)
	}
	limiter.Interruptions.recordOutage(time.Now(), time.Minute, true)
	if err := gone.CheckAbandoned(time.Now()); !errors.Is(err, ErrAbandoned) || !errkind.IsRetryable(err, true) {
		t.Errorf("closed after an outage: got %v, want a retryable ErrAbandoned", err)
	}
	if err := waiting.CheckAbandoned(time.Now()); err != nil {
		t.Errorf("still connected after an outage: got %v, want nil", err)
	}
}
