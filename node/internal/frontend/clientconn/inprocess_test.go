package clientconn

import (
	"net"
	"testing"

	"github.com/protocol7/snakes/node/internal/frontend/inprocess"
)

func TestTheHangUpOfAnInProcessClientIsDetected(t *testing.T) {
	accepted := make(chan net.Conn)
	client := inprocess.Dial(accepted, nil)
	go func() { _, _ = client.Write([]byte("request")) }()
	conn, _ := NewLimiter().tryAdd(<-accepted)
	defer conn.Close()
	if conn.HasHungUp() {
		t.Error("an open connection counts as closed")
	}
	_ = client.Close()
	if !conn.HasHungUp() {
		t.Error("a closed connection counts as open")
	}
}
