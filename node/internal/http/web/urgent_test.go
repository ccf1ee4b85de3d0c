package web

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/secret"
)

func TestPeersAndHealthChecksAreUrgent(t *testing.T) {
	hello := func(protocols ...string) string {
		near, far := net.Pipe()
		defer far.Close()
		go tls.Client(near, &tls.Config{ServerName: "node", NextProtos: protocols}).Handshake()
		first := make([]byte, 4<<10)
		n, _ := far.Read(first)
		return string(first[:n])
	}
	for first, want := range map[string]bool{
		hello(secret.Protocol):                    true,
		hello(client.HealthProtocol, "http/1.1"):  true,
		hello("http/1.1"):                         false,
		"GET /-/ready HTTP/1.0\r\n":               true,
		"OPTIONS / HTTP/1.0\r\n":                  true,
		"HEAD /-/healthy HTTP/1.1\r\n":            true,
		"POST /-/peer/status HTTP/1.1\r\n":        true,
		"PUT /key HTTP/1.1\r\n\r\nGET /-/healthy": false,
		"*1\r\n$4\r\nPING\r\n":                    false,
	} {
		if got := IsUrgent([]byte(first)); got != want {
			t.Errorf("got %t for %q, want %t", got, first, want)
		}
	}
}
