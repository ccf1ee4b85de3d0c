package transport

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// sizedReplies executes "SIZE ACTION". It replies with a string of that size, and then sends the queued replies in one
// of the ways that a batch can.
type sizedReplies struct {
	echo
	text []byte
}

func (s sizedReplies) ServeBatch() bool {
	for args, _ := s.conn.Next(); args != nil; args, _ = s.conn.Next() {
		size, _ := strconv.Atoi(string(args[0]))
		s.conn.Reply(resp.Value(s.text[len(s.text)-size:]))
		switch string(args[1]) { // the client notices a failed write
		case "flush":
			_ = s.conn.Flush()
		case "overflow":
			_ = s.conn.Overflow()
		case "shared":
			_ = s.conn.WriteShared([]byte("+shared\r\n"))
		}
	}
	return false
}

func TestRepliesOfAnySizeArriveInOrder(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	random := rand.New(source)
	text := make([]byte, 4*resp.FullBuffer)
	_, _ = source.Read(text) // never fails
	for _, hideSocket := range []bool{false, true} {
		conn, client := connect(t, hideSocket)
		go conn.Serve(sizedReplies{echo{conn, 2}, text})
		for round := range 100 {
			var request, want []byte
			for range 1 + random.IntN(12) {
				size := []int{random.IntN(20), resp.SmallWord + 2 - random.IntN(20), random.IntN(len(text))}[random.IntN(3)]
				action := []string{"flush", "overflow", "shared", "none"}[min(3, random.IntN(20))]
				request = fmt.Appendf(request, "%d %s\r\n", size, action)
				want = fmt.Appendf(want, "$%d\r\n%s\r\n", size, text[len(text)-size:])
				if action == "shared" {
					want = append(want, "+shared\r\n"...)
				}
			}
			_, _ = client.Write(request) // the read reports a failure
			got := make([]byte, len(want))
			if _, err := io.ReadFull(client, got); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("round %d: the replies to %q differ, and the error is %v", round, request, err)
			}
		}
	}
}

func TestLargeRepliesDoNotGrowOneBuffer(t *testing.T) {
	const size = 1 << 20
	for name, reply := range map[string]resp.Reply{
		"a long string": resp.Value(make([]byte, size)),
		"short strings": resp.List(slices.Repeat([]resp.Reply{resp.Value(make([]byte, 100))}, size/100)...),
		"integers":      resp.List(slices.Repeat([]resp.Reply{resp.Number(1234567)}, size/10)...),
	} {
		conn := newConn(new(clientconn.Conn))
		conn.handler = echo{conn, 2}
		conn.Reply(reply)
		if got, want := conn.Buffered(), len(resp.Append(nil, reply, 2)); got != want {
			t.Errorf("%s: got %d queued bytes, want %d", name, got, want)
		}
		for _, buffer := range append(conn.spilled.buffers, &conn.out) {
			if cap(*buffer) > maxPooledBuffer {
				t.Errorf("%s: a buffer for %d bytes is too large for reuse", name, cap(*buffer))
			}
		}
	}
}

// The socket accepts only a part of these replies at a time, and there are more parts than one system call takes.
func TestRepliesThatExceedTheSocketBufferArriveInOrder(t *testing.T) {
	const count, size = 1200, resp.SmallWord + 1
	text := make([]byte, size+count)
	_, _ = rand.NewChaCha8([32]byte{}).Read(text) // never fails
	var items []resp.Reply
	for i := range count {
		items = append(items, resp.Value(text[i:i+size]))
	}
	conn, client := connect(t, false)
	conn.handler = echo{conn, 2}
	conn.Reply(resp.List(items...))
	sent := make(chan error)
	go func() { sent <- errors.Join(conn.send(), conn.raw.Close()) }()
	got, err := io.ReadAll(client)
	want := resp.Append(nil, resp.List(items...), 2)
	if err := errors.Join(err, <-sent); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %d bytes that differ from the %d expected ones, or the error %v", len(got), len(want), err)
	}
	if counted := conn.raw.Sent.Load(); counted != uint64(len(want)) {
		t.Errorf("the connection has counted %d bytes, want %d", counted, len(want))
	}
}
