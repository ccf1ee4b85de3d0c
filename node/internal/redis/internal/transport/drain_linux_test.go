package transport

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
)

// corkTime is a little less than the time after which Linux sends corked data anyway.
const corkTime = 150 * time.Millisecond

// connectTracked is connect for a connection that a node has accepted. The client has sent ping. socket
// is the TCP connection below client.
func connectTracked(t *testing.T, hasTLS bool) (conn *Conn, client, socket net.Conn) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	if socket, err = net.Dial("tcp", listener.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = socket.Close() })
	_ = socket.SetDeadline(time.Now().Add(time.Minute))
	client = socket
	listener = clientconn.NewLimiter().Listen(listener, nil, hclog.NewNullLogger())
	if hasTLS {
		listener = tls.NewListener(listener, selfSigned(t))
		client = tls.Client(socket, &tls.Config{InsecureSkipVerify: true})
	}
	go fmt.Fprint(client, "ping\r\n")
	accepted, err := clientconn.SplitHTTP(listener, func(raw *clientconn.Conn) {
		raw.HasTLS = hasTLS
		conn = newConn(raw)
	}).Accept()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := accepted.Read(make([]byte, 64)); conn == nil {
		t.Fatal(err)
	}
	return conn, client, socket
}

func selfSigned(t *testing.T) *tls.Config {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := new(x509.Certificate)
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
}

func tcpInfo(t *testing.T, socket net.Conn) (info unix.TCPInfo) {
	raw, _ := socket.(*net.TCPConn).SyscallConn() // the connection is open
	_ = raw.Control(func(fd uintptr) {
		if got, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err != nil {
			t.Error(err)
		} else {
			info = *got
		}
	})
	return info
}

func TestTheEndArrivesWithTheLastReply(t *testing.T) {
	for _, hasTLS := range []bool{false, true} {
		t.Run(fmt.Sprint("TLS=", hasTLS), func(t *testing.T) {
			conn, client, socket := connectTracked(t, hasTLS)
			expect := func(want string) {
				t.Helper()
				got := make([]byte, len(want))
				if _, err := io.ReadFull(client, got); err != nil || string(got) != want {
					t.Fatalf("got %q, %v; want %q", got, err, want)
				}
			}
			var closesAt atomic.Pointer[time.Time]
			go conn.Serve(&scripted{echo: echo{conn, 2}, onSent: func() {
				time.Sleep(corkTime / 5) // without the cork, the client reads its reply meanwhile
				closesAt.Store(new(time.Now()))
			}})
			expect("+ping\r\n")
			began := time.Now()
			fmt.Fprint(client, "retire\r\n")
			expect("+retire\r\n")
			state := tcpInfo(t, socket).State
			if rest, err := io.ReadAll(client); len(rest) > 0 || err != nil {
				t.Errorf("got %q, %v; want a clean end", rest, err)
			}
			if closesAt.Load().Sub(began) > corkTime {
				t.Skip("the machine has stalled for longer than the kernel holds a reply")
			}
			if state != unix.BPF_TCP_CLOSE_WAIT {
				t.Errorf("the client has its reply in TCP state %d, want CLOSE_WAIT", state)
			}
		})
	}
}
