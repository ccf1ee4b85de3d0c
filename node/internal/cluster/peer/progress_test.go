package peer

import (
	"net"
	"net/http/httptest"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
)

// narrowListener accepts connections that transfer at most 2 MB per second in each direction.
type narrowListener struct{ net.Listener }

type narrowConn struct{ *net.TCPConn }

const narrowChunk = 16 << 10

func (l narrowListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	tcp := conn.(*net.TCPConn)
	return narrowConn{tcp}, tcp.SetReadBuffer(4 * narrowChunk)
}

func (c narrowConn) Read(b []byte) (int, error) {
	time.Sleep(8 * time.Millisecond)
	return c.TCPConn.Read(b[:min(len(b), narrowChunk)])
}

func (c narrowConn) Write(b []byte) (written int, err error) {
	for n := 0; written < len(b) && err == nil; written += n {
		time.Sleep(8 * time.Millisecond)
		n, err = c.TCPConn.Write(b[written:min(len(b), written+narrowChunk)])
	}
	return written, err
}

func TestBothEndsReportTheProgressOfASlowMessage(t *testing.T) {
	webtest.Parallel(t)
	for name, size := range map[string]int{"small": 1 << 10, "pipeline": 900 << 10, "HTTP": 1200 << 10} {
		t.Run(name, func(t *testing.T) {
			store := new(storetest.Memory)
			config := fakes()
			config.Self = idB
			config.Transfers = new(replication.Transfers)
			config.Replica.(*fakeReplica).write = store.Apply
			config.Replica.(*fakeReplica).fetch = store.Get
			server := httptest.NewUnstartedServer(nil)
			server.Config = web.NewServer(newAnswering(config), nil).Server
			server.Listener = narrowListener{server.Listener}
			server.Start()
			t.Cleanup(server.Close)
			client := asker(t, server.Listener.Addr().String()).asking
			check := func(what string, at, since time.Time) {
				if got, want := at.After(since), size >= replication.LargeMessage; got != want {
					t.Errorf("%s reported progress: %t, want %t", what, got, want)
				}
			}

			began := time.Now()
			large := replication.Record{Key: "large", Version: someVersion(1), Value: make([]byte, size)}
			if _, err := client.Write(within(t, time.Minute), idB, []replication.Record{large}); err != nil {
				t.Fatal(err)
			}
			check("the receiver of a write", config.Transfers.ProgressAt(idA), began)
			if runtime.GOOS == "linux" { // see limitUnsent
				check("the sender of a write", client.Transfers.ProgressAt(idB), began)
			}

			began = time.Now()
			if _, err := client.Fetch(within(t, time.Minute), idB, large.Key); err != nil {
				t.Fatal(err)
			}
			check("the receiver of a response", client.Transfers.ProgressAt(idB), began)
		})
	}
}

func TestAPeerIsNotSilentWhileATransferMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := NewClient(ClientConfig{})
		defer client.Close()
		since := time.Now()
		client.Transfers.NoteProgress(idB)
		if client.Silent(idB, since) {
			t.Error("the peer is silent during a transfer")
		}
		time.Sleep(replication.DefaultSilence)
		if !client.Silent(idB, since) {
			t.Error("the peer is not silent after the transfer has stalled")
		}
	})
}
