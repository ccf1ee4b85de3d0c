package transport

import (
	"bufio"
	"fmt"
	"io"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
)

// source is a queue of numbered lines for Feed and FeedFew.
type source struct {
	conn    *Conn
	padding string

	mu               sync.Mutex // guards the fields below
	added, sent, few int        // few counts the lines of FeedFew
}

func newSource(conn *Conn, size int) *source {
	s := &source{conn: conn, padding: strings.Repeat("x", size)}
	conn.Feed = func() { s.feed(false) }
	conn.FeedFew = func() bool { return s.feed(true) }
	return s
}

func (s *source) line(number int) string { return fmt.Sprint(number, s.padding, "\n") }

func (s *source) feed(isFew bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; s.sent < s.added; s.sent++ {
		s.conn.AppendReply(func(out []byte) []byte { return append(out, s.line(s.sent)...) })
		if isFew {
			s.few++
		}
	}
	return true
}

// add adds a line, and returns how many lines FeedFew has sent.
func (s *source) add(f *Feeder) (few int) {
	s.mu.Lock()
	s.added++
	few = s.few
	s.mu.Unlock()
	f.Feed(s.conn)
	return few
}

// Lines above the size of one write leave a rest for the serving goroutine.
func TestFeederKeepsMessagesAndRepliesIntact(t *testing.T) {
	const count = 200
	for _, size := range []int{10, 100 << 10} {
		for _, hideSocket := range []bool{false, true} {
			conn, client := connect(t, hideSocket)
			s := newSource(conn, size)
			go conn.Serve(echo{conn, 3})
			var feeder Feeder
			in := bufio.NewReader(client)
			messages, replies := 0, 0
			for i := range count {
				_, _ = io.WriteString(client, "ping\r\n"[:i%2*6])
				s.add(&feeder)
				for messages <= i || replies < (i+1)/2 {
					switch got, err := in.ReadString('\n'); got {
					case "+ping\r\n":
						replies++
					case s.line(messages):
						messages++
					default:
						t.Fatalf("got %.20q and %v after %d messages", got, err, messages)
					}
				}
			}
		}
	}
}

func TestFeederServesOthersWhileAClientIsNotReading(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has the fast path")
	}
	var feeder Feeder
	stalled, _ := connect(t, false)
	flood := newSource(stalled, 60<<10)
	go stalled.Serve(echo{stalled, 3})
	conn, client := connect(t, false)
	s := newSource(conn, 10)
	go conn.Serve(echo{conn, 3})
	in := bufio.NewReader(client)
	// The flood exceeds the socket buffers. The loop ends once FeedFew has served the other client.
	deadline := time.Now().Add(time.Minute)
	for i, few := 0, 0; i < 300 || few == 0; i++ {
		if i < 300 {
			flood.add(&feeder)
		}
		few = s.add(&feeder)
		if got, err := in.ReadString('\n'); got != s.line(i) || time.Now().After(deadline) {
			t.Fatalf("got %q and %v; FeedFew has sent %d of %d lines", got, err, few, i)
		}
	}
}
