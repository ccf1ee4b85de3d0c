package transport

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/redis/internal/admission"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// echo replies to each command with its name.
type echo struct {
	conn     *Conn
	protocol int
}

func (e echo) ServeBatch() bool {
	for args, _ := e.conn.Next(); args != nil; args, _ = e.conn.Next() {
		e.conn.Reply(resp.StatusText(string(args[0])))
	}
	return false
}

func (echo) RepliesSent()        {}
func (echo) HoldsMemory() bool   { return false }
func (echo) InTransaction() bool { return false }
func (e echo) Protocol() int     { return e.protocol }

// wrapped hides the socket of a connection, as TLS does, which disables the fast path.
type wrapped struct{ net.Conn }

func (w wrapped) CloseWrite() error { return w.Conn.(*net.TCPConn).CloseWrite() }

// connect returns both ends of a connection. The caller starts to serve it.
func connect(t *testing.T, hideSocket bool) (*Conn, net.Conn) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	_ = client.SetDeadline(time.Now().Add(time.Minute))
	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if hideSocket {
		accepted = wrapped{accepted}
	}
	return newConn(&clientconn.Conn{Conn: accepted}), client
}

func newConn(raw *clientconn.Conn) *Conn {
	newAccount := func() *admission.Account {
		return &admission.Account{Limit: &admission.Limit{Share: backpressure.NewLimiter(64 << 20).For(nil)}}
	}
	limits := resp.Limits{Value: 1 << 20, Command: 1 << 20}
	return New(raw, limits, newAccount(), newAccount())
}

func message(n int) resp.Reply {
	return resp.Reply{Kind: resp.Push, Items: []resp.Reply{resp.Number(int64(n))}}
}

func TestPushWakesAnIdleConnection(t *testing.T) {
	for _, hideSocket := range []bool{false, true} {
		for protocol, header := range map[int]string{2: "*1", 3: ">1"} {
			conn, client := connect(t, hideSocket)
			go conn.Serve(echo{conn, protocol})
			expect := func(want string) {
				t.Helper()
				got := make([]byte, len(want))
				if _, err := io.ReadFull(client, got); err != nil || string(got) != want {
					t.Fatalf("got %q, %v; want %q", got, err, want)
				}
			}
			for i := range 100 { // a push also arrives in the middle of a command
				_, _ = io.WriteString(client, "pi")
				conn.Push(message(i))
				expect(fmt.Sprintf("%s\r\n:%d\r\n", header, i))
				_, _ = io.WriteString(client, "ng\r\n")
				expect("+ping\r\n")
			}
		}
	}
}

func TestPushesAndRepliesKeepTheirOrder(t *testing.T) {
	const count = 500
	conn, client := connect(t, false)
	go conn.Serve(echo{conn, 3})
	go func() {
		for i := range count {
			_, _ = fmt.Fprintf(client, "%d\r\n", i)
			conn.Push(message(i))
		}
	}()
	lines := bufio.NewScanner(client)
	for replies, pushes := 0, 0; replies+pushes < 2*count; {
		switch {
		case lines.Scan() && lines.Text() == fmt.Sprint("+", replies):
			replies++
		case lines.Text() == ">1" && lines.Scan() && lines.Text() == fmt.Sprint(":", pushes):
			pushes++
		default:
			t.Fatalf("got %q, %v after %d replies and %d pushes", lines.Text(), lines.Err(), replies, pushes)
		}
	}
}

func TestPushOverflowClosesTheConnection(t *testing.T) {
	conn, client := connect(t, false)
	for i := range maxPushes + 1 {
		conn.Push(message(i))
	}
	go conn.Serve(echo{conn, 3})
	if got, err := io.ReadAll(client); err != nil || strings.Contains(string(got), fmt.Sprint(":", maxPushes)) {
		t.Errorf("got %d bytes, %v; want a disconnect before the dropped message", len(got), err)
	}
}
