package web

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/web/webtest"

	"github.com/protocol7/snakes/test/cluster"
)

func awaitOpen(t *testing.T, d *ConnLimiter, want int) {
	t.Helper()
	cluster.Await(t, 10*time.Second, fmt.Sprintf("%d connections", want), func() error {
		if open, _ := d.Stats(); open != want {
			return fmt.Errorf("%d are open", open)
		}
		return nil
	})
}

// age has all connections do for longer already what they do.
func (d *ConnLimiter) age(by time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for c := range d.conns {
		c.waitingSince.Add(-int64(by))
	}
}

func TestConnectionsThatKeepTheNodeWaitingAreEvicted(t *testing.T) {
	for name, first := range map[string]string{
		"slow headers": "GET /foo HTTP/1.1\r\nHost:",
		"slow bodies":  "PUT /foo HTTP/1.1\r\nHost: x\r\nContent-Length: 100000\r\n\r\nx",
		"idle":         "GET /foo HTTP/1.1\r\nHost: x\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			d := newConnLimiter(connLimits{Connections: 8, Spare: 2})
			n := startBehind(t, d, new(shelf))
			var slow []*webtest.Conn
			for i := range d.Connections {
				c := n.Dial()
				c.Send(first)
				if name == "idle" {
					c.Answer("GET")
				}
				slow = append(slow, c)
				awaitOpen(t, d, i+1)
			}
			webtest.Await(t, "answer to others", func() bool {
				d.age(2 * evictableAfter)
				a := n.Ask("GET", "/foo", "")
				if a.StatusCode != 200 && a.Code(t) != "overloaded" { // which it may be until all have said what they say
					t.Fatalf("got %d %s beside them, want 200", a.StatusCode, a.Text)
				}
				return a.StatusCode == 200
			})
			ends := make(chan error, len(slow))
			for _, c := range slow {
				_ = c.SetDeadline(time.Now().Add(time.Minute))
				go func() {
					_, err := c.Reader.ReadByte() // nothing comes, only an end
					ends <- err
				}()
			}
			if err := <-ends; err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the first one read ended with %v, want its connection closed", err)
			}
			if _, evicted := d.Stats(); evicted == 0 || evicted >= uint64(len(slow)) {
				t.Errorf("%d of %d had to go, want some", evicted, len(slow))
			}
		})
	}
}

// A connection whose client takes nothing of its answer is one that keeps the node waiting.
func TestConnectionsThatTakeNoAnswerAreEvicted(t *testing.T) {
	s := &shelf{get: func(key string) (string, error) {
		if key == "large" { // more than sockets can buffer
			return strings.Repeat("x", 14<<20), nil
		}
		return "some value", nil
	}}
	d := newConnLimiter(connLimits{Connections: 8, Spare: 2})
	n := startBehind(t, d, s)
	for i := range d.Connections {
		n.Dial().Send("GET /large HTTP/1.1\r\nHost: x\r\n\r\n")
		awaitOpen(t, d, i+1)
	}
	webtest.Await(t, "answer to others", func() bool { return n.Ask("GET", "/foo", "").StatusCode == 200 })
	if _, evicted := d.Stats(); evicted == 0 {
		t.Error("no connection was evicted")
	}
}

func TestConnectionsThatWorkAndThoseOfPeersStay(t *testing.T) {
	began, hang := make(chan struct{}), make(chan struct{})
	s := &shelf{put: func(string) {
		began <- struct{}{}
		<-hang
	}}
	d := newConnLimiter(connLimits{Connections: 4, Spare: 2})
	n := startBehind(t, d, s)
	peer := n.Dial()
	ask := "POST " + PeerPath + "ask HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n"
	peer.Send(ask)
	if a := peer.Answer("POST"); a.StatusCode != 200 {
		t.Fatalf("peer: got %d %s", a.StatusCode, a.Text)
	}
	var working []*webtest.Conn
	for range d.Connections - 1 {
		c := n.Dial()
		c.Send("PUT /foo HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx")
		<-began
		working = append(working, c)
	}
	d.age(2 * evictableAfter) // from now on they could be taken for slow
	for range 3 {
		a := n.Ask("GET", "/foo", "")
		if a.Header.Get("Access-Control-Allow-Origin") == "" {
			t.Error("above their number: a page of another site may not read why")
		}
		if a.StatusCode != 503 || a.Code(t) != "overloaded" || a.Header.Get("Retry-After") == "" || !a.Close {
			t.Errorf("above their number: got %d %s, close %v; want 503 overloaded, and the connection closed", a.StatusCode, a.Text, a.Close)
		}
		for _, path := range vitalPaths {
			if a := n.Ask("GET", path, ""); a.StatusCode != 200 {
				t.Errorf("%s above their number: got %d, want 200", path, a.StatusCode)
			}
		}
		peer.Send(ask)
		if a := peer.Answer("POST"); a.StatusCode != 200 {
			t.Errorf("peer beside them: got %d", a.StatusCode)
		}
	}
	// What fills the spare places without a word has to leave them again.
	for range 10 {
		n.Dial()
	}
	if a := n.Ask("GET", "/-/healthy", ""); a.StatusCode != 200 {
		t.Errorf("healthy beside silent ones: got %d, want 200", a.StatusCode)
	}
	close(hang)
	for _, c := range working {
		if a := c.Answer("PUT"); a.StatusCode != 201 {
			t.Errorf("a request that was under way: got %d, want 201", a.StatusCode)
		}
	}
}

// TestNoConnectionIsEvictedWhoseCommandTakesEffect: its client would send the command again elsewhere.
func TestNoConnectionIsEvictedWhoseCommandTakesEffect(t *testing.T) {
	for _, isFaster := range []bool{true, false} { // the client, and not the ConnLimiter
		client, server := net.Pipe()
		defer client.Close()
		counted, _ := newConnLimiter(connLimits{Connections: 1}).tryAdd(server)
		c := &Conn{Conn: counted, counted: counted}
		c.SetWaiting()
		since := counted.waitingSince.Load()
		if isFaster && !c.SetWorking() {
			t.Error("an open connection was taken for an evicted one")
		}
		if got := counted.evict(since); got == isFaster {
			t.Errorf("client faster: %t, evicted: %t", isFaster, got)
		}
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
				in, _ := newConnLimiter(connLimits{Connections: 1}).tryAdd(here)
				defer in.Close()
				defer there.Close()
				go func() {
					for range row.reads {
						time.Sleep(row.pause)
						if _, err := io.CopyN(io.Discard, there, writeChunk); err != nil {
							return
						}
					}
				}()
				value := []byte(strings.Repeat("x", 10*writeChunk))
				began := time.Now()
				n, err := in.Write(value)
				if row.whole && (n != len(value) || err != nil) {
					t.Errorf("got %d bytes and %v, want all of %d", n, err, len(value))
				}
				if !row.whole && (n != row.reads*writeChunk || !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) > writeTimeout) {
					t.Errorf("got %d bytes and %v after %v, want it cut off after %v", n, err, time.Since(began), writeTimeout)
				}
			})
		})
	}
}

func TestAHandlerCanSetItsOwnWriteDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		in, _ := newConnLimiter(connLimits{Connections: 1}).tryAdd(here)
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
		if taken := c.Connections + c.Spare + c.Unclaimed; taken > files*3/4 || c.Connections < files/4 && c.Connections < maxConnections {
			t.Errorf("%d files: %+v is %d connections, want more than a third and at most three quarters", files, c, taken)
		}
	}
	if got := connLimitsFor(1 << 30); got.Connections != maxConnections || got.Unclaimed != maxUnclaimed {
		t.Errorf("without a limit: got %+v", got)
	}
}
