//go:build linux

package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/protocol7/snakes/cmd/snakes/load"
)

// field returns a field of a message in protobuf.
func field(number protowire.Number, value string) []byte {
	return protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), value)
}

// TestEtcdIsDrivenAsHTTPIs checks that a load counts the answers of etcd like those of HTTP. The
// server is that of net/http, which implements all of HTTP/2.
func TestEtcdIsDrivenAsHTTPIs(t *testing.T) {
	const key = "k000000000"
	large := strings.Repeat("v", 200<<10) // more than etcd lets a client send at once
	for _, test := range []struct {
		op     load.Op
		read   string
		value  string
		call   string
		want   []byte // the message that etcd gets
		answer []byte
		status string // of gRPC
		failed string
	}{
		{load.Put, "3", "hello", "Put", slices.Concat(field(1, key), field(2, "hello")), field(1, "header"), "0", ""},
		{load.Put, "3", large, "Put", slices.Concat(field(1, key), field(2, large)), field(1, "header"), "0", ""},
		{load.Put, "3", "hello", "Put", slices.Concat(field(1, key), field(2, "hello")), nil, "14", "3 x 503"},
		{load.Get, "3", "", "Range", field(1, key), slices.Concat(field(1, "header"), field(2, "hello")), "0", ""},
		{load.Get, "1", "", "Range", append(field(1, key), 7<<3, 1), field(2, large), "0", ""},
		{load.Get, "1", "", "Range", append(field(1, key), 7<<3, 1), field(1, "header"), "0", "3 x 404"},
	} {
		var requests []string
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			message, err := io.ReadAll(r.Body)
			if err != nil {
				t.Errorf("%v: read the request: %v", test.op, err)
			}
			requests = append(requests, r.URL.Path+" "+r.Header.Get("Content-Type")+" "+string(message))
			w.Header().Set("Trailer", "Grpc-Status")
			if test.answer != nil {
				_, _ = w.Write(append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(test.answer))), test.answer...))
			}
			w.Header().Set("Grpc-Status", test.status)
		}))
		server.Config.Protocols = new(http.Protocols)
		server.Config.Protocols.SetUnencryptedHTTP2(true)
		server.Start()
		l, err := load.Start(t.Context(), load.Config{
			Servers: []string{server.URL}, Dial: newStore("etcd", nil, newEtcdConn).dial,
			Format: formatStoreRequests(test.read, "3"), Op: test.op, Prefix: "k", Keys: load.Uniform(1), Value: []byte(test.value), Connections: 1, Requests: 3,
		})
		if err != nil {
			t.Fatal(err)
		}
		result := l.Wait()
		server.Close()
		frame := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(test.want)))
		want := fmt.Sprintf("/etcdserverpb.KV/%s application/grpc %s%s", test.call, frame, test.want)
		if !slices.Equal(requests, []string{want, want, want}) {
			t.Errorf("%v r=%s: got requests %.200q, want %.200q three times", test.op, test.read, requests, want)
		}
		if result.Reasons() != test.failed || result.Requests()+result.Failures() != 3 {
			t.Errorf("%v r=%s: got %d requests, %q (%s); want %q", test.op, test.read, result.Requests(), result.Reasons(), result.Example, test.failed)
		}
	}
}

// The server responds before it has read the whole write. HTTP/2 then allows it to reset the
// stream.
func TestRefusedEtcdWriteDoesNotFailTheNextOne(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Trailer", "Grpc-Status")
		w.Header().Set("Grpc-Status", "8")
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	defer server.Close()
	l, err := load.Start(t.Context(), load.Config{
		Servers: []string{server.URL}, Dial: newStore("etcd", nil, newEtcdConn).dial,
		Format: formatStoreRequests("", ""), Value: make([]byte, 4<<20), Connections: 1, Requests: 3,
	})
	if err != nil {
		t.Fatal(err)
	}
	if result := l.Wait(); result.Reasons() != "3 x 503" {
		t.Errorf("got %q (%s), want 3 x 503", result.Reasons(), result.Example)
	}
}
