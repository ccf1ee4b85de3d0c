package clientconn

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// After an eviction the client retries its command elsewhere, so the command must have no effect.
func TestNoConnectionIsEvictedWhoseCommandTakesEffect(t *testing.T) {
	for _, isFaster := range []bool{true, false} { // whether the command arrives before the eviction
		client, server := net.Pipe()
		defer client.Close()
		tracked, _ := newLimiter(connLimits{Connections: 1}).tryAdd(server)
		c := &Conn{Conn: tracked, tracked: tracked}
		c.SetWaiting()
		since := tracked.waitingSince.Load()
		if isFaster && !c.SetWorking() {
			t.Error("an open connection was taken for an evicted one")
		}
		if got := tracked.evict(since); got == isFaster {
			t.Errorf("client faster: %t, evicted: %t", isFaster, got)
		}
		c.SetWaiting() // as between the parts of a body
		if !isFaster && c.SetWorking() {
			t.Error("an evicted connection goes on")
		}
	}
}

func TestAClientThatReadsNothingIsCutOffAndASlowOneIsNot(t *testing.T) {
	for _, row := range []struct {
		name  string
		pause time.Duration
		reads int
		whole bool
	}{
		{"slow", writeTimeout - writeTimeoutRenewal - time.Second, 10, true},
		{"stops", 0, 3, false},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				here, there := net.Pipe()
				in, _ := newLimiter(connLimits{Connections: 1}).tryAdd(here)
				defer in.Close()
				defer there.Close()
				go func() {
					for range row.reads {
						time.Sleep(row.pause)
						if _, err := io.CopyN(io.Discard, there, WriteChunk); err != nil {
							return
						}
					}
				}()
				value := []byte(strings.Repeat("x", 10*WriteChunk))
				began := time.Now()
				n, err := in.Write(value)
				if row.whole && (n != len(value) || err != nil) {
					t.Errorf("got %d bytes and %v, want all of %d", n, err, len(value))
				}
				if !row.whole && (n != row.reads*WriteChunk || !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) > writeTimeout) {
					t.Errorf("got %d bytes and %v after %v, want it cut off after %v", n, err, time.Since(began), writeTimeout)
				}
			})
		})
	}
}

func TestAHandlerCanSetItsOwnWriteDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		in, _ := newLimiter(connLimits{Connections: 1}).tryAdd(here)
		defer in.Close()
		defer there.Close()
		write := func() time.Duration {
			began := time.Now()
			if _, err := in.Write([]byte("x")); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("got %v, want the deadline exceeded", err)
			}
			return time.Since(began)
		}
		if err := in.SetWriteDeadline(time.Now().Add(time.Second)); err != nil {
			t.Fatal(err)
		}
		if got := write(); got != time.Second {
			t.Errorf("own limit: ended after %v, want 1 s", got)
		}
		if err := in.SetWriteDeadline(time.Time{}); err != nil {
			t.Fatal(err)
		}
		if got := write(); got != writeTimeout {
			t.Errorf("without one: ended after %v, want %v", got, writeTimeout)
		}
	})
}

func TestConnectionsLeaveRoomForFiles(t *testing.T) {
	for _, files := range []int{256, 1024, 4096, 1 << 20} {
		c := connLimitsFor(files)
		if taken := c.Connections + c.Reserved + c.Spare + c.Unclaimed; taken > files*3/4 || c.Connections < files/4 && c.Connections < maxConnections {
			t.Errorf("%d files: %+v is %d connections, want more than a third and at most three quarters", files, c, taken)
		}
	}
	if got := connLimitsFor(1 << 30); got.Connections != maxConnections || got.Unclaimed != maxUnclaimed {
		t.Errorf("without a limit: got %+v", got)
	}
}

func TestAConnectionIsIdleOnlyWhileTheNodeWaitsForIt(t *testing.T) {
	c := &Conn{tracked: new(Tracked)}
	c.tracked.SetWaiting(time.Now().Add(-time.Hour))
	if got := c.Idle(); got < time.Hour {
		t.Errorf("waiting: got %v, want an hour", got)
	}
	if c.SetWorking(); c.Idle() != 0 {
		t.Errorf("working: got %v, want 0", c.Idle())
	}
}
