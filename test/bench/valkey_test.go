//go:build linux

package main

import (
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/protocol7/snakes/cmd/snakes/load"
	"github.com/protocol7/snakes/cmd/snakes/redis"
)

// TestValkeyIsDrivenAsHTTPIs checks that a load counts the replies of Valkey like answers of HTTP.
// A write succeeds if all three servers have synced it.
func TestValkeyIsDrivenAsHTTPIs(t *testing.T) {
	const (
		put = "*3\r\n$3\r\nSET\r\n$10\r\nk000000000\r\n$5\r\nhello\r\n*4\r\n$7\r\nWAITAOF\r\n$1\r\n1\r\n$1\r\n2\r\n$4\r\n5000\r\n"
		get = "*2\r\n$3\r\nGET\r\n$10\r\nk000000000\r\n"
	)
	for _, test := range []struct {
		op            load.Op
		want, replies string
		failed        string
	}{
		{load.Put, put, "+OK\r\n*2\r\n:1\r\n:2\r\n", ""},
		{load.Put, put, "+OK\r\n*2\r\n:1\r\n:1\r\n", "1 x 503"},
		{load.Put, put, "+OK\r\n*2\r\n:0\r\n:2\r\n", "1 x 503"},
		{load.Put, put, "-READONLY You can't write against a read only replica.\r\n*2\r\n:1\r\n:2\r\n", "1 x 500"},
		{load.Put, put, "+OK\r\n-ERR WAITAOF cannot be used\r\n", "1 x 500"},
		{load.Get, get, "$5\r\nhello\r\n", ""},
		{load.Get, get, "$0\r\n\r\n", ""},
		{load.Get, get, "$-1\r\n", "1 x 404"},
	} {
		server, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		got := make(chan string, 1)
		go func() {
			c, err := server.Accept()
			if err != nil {
				got <- err.Error()
				return
			}
			defer c.Close()
			request := make([]byte, len(test.want))
			_, _ = io.ReadFull(c, request)
			got <- string(request)
			_, _ = io.WriteString(c, test.replies)
			_, _ = io.Copy(io.Discard, c)
		}()
		l, err := load.Start(t.Context(), load.Config{
			Servers: []string{server.Addr().String()}, Dial: newStore("valkey", nil, newValkeyConn).dial,
			Format: formatStoreRequests("", ""), Op: test.op, Prefix: "k", Value: []byte("hello"), Connections: 1, Requests: 1,
		})
		if err != nil {
			t.Fatal(err)
		}
		result := l.Wait()
		if request := <-got; request != test.want {
			t.Errorf("%v: got %q, want %q", test.op, request, test.want)
		}
		if result.Reasons() != test.failed || result.Requests()+result.Failures() != 1 {
			t.Errorf("%q: got %d requests, %q (%s); want %q", test.replies, result.Requests(), result.Reasons(), result.Example, test.failed)
		}
		if err := server.Close(); err != nil {
			t.Error(err)
		}
	}
}

// A connection for local reads selects that mode once.
func TestSnakesIsDrivenByRedisCommands(t *testing.T) {
	for _, test := range []struct {
		requests      []storeRequest
		want, replies string
		last          int
	}{
		{[]storeRequest{{isWrite: true, key: "a", value: []byte("b")}}, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\nb\r\n", "+OK\r\n", http.StatusOK},
		{[]storeRequest{{isWrite: true, isCount: true, key: "a"}}, "*2\r\n$4\r\nINCR\r\n$1\r\na\r\n", ":1\r\n", http.StatusOK},
		{[]storeRequest{{key: "a"}}, "*2\r\n$3\r\nGET\r\n$1\r\na\r\n", "$-1\r\n", http.StatusNotFound},
		{
			[]storeRequest{{isLocal: true, key: "a"}, {isLocal: true, key: "a"}},
			"*1\r\n$8\r\nREADONLY\r\n*2\r\n$3\r\nGET\r\n$1\r\na\r\n*2\r\n$3\r\nGET\r\n$1\r\na\r\n", "+OK\r\n$1\r\nb\r\n$-1\r\n", http.StatusNotFound,
		},
	} {
		server, client := net.Pipe()
		got := make([]byte, len(test.want))
		go func() { _, _ = io.ReadFull(server, got) }()
		go func() { _, _ = io.WriteString(server, test.replies) }()
		c, err := newRedisConn(client)
		if err != nil {
			t.Fatal(err)
		}
		status := 0
		for _, r := range test.requests {
			if err := c.sendRequest(r); err != nil {
				t.Fatal(err)
			}
			if status, _, err = c.readResponse(); err != nil {
				t.Fatal(err)
			}
		}
		if status != test.last || string(got) != test.want {
			t.Errorf("got %d, sent %q; want %d, %q", status, got, test.last, test.want)
		}
		_, _ = client.Close(), server.Close()
	}
}

func TestRefusedValkeyWriteDoesNotFailTheNextOne(t *testing.T) {
	server, client := net.Pipe()
	defer client.Close()
	go func() {
		_, _ = io.WriteString(server, "-READONLY a replica\r\n*2\r\n:0\r\n:2\r\n+OK\r\n*2\r\n:1\r\n:2\r\n")
		_ = server.Close()
	}()
	c := &valkeyConn{Conn: redis.NewConn(client), isWrite: true}
	for _, want := range []int{http.StatusInternalServerError, http.StatusOK} {
		if status, body, err := c.readResponse(); status != want || err != nil {
			t.Errorf("got %d %q, %v; want %d", status, body, err, want)
		}
	}
}
