package transport

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
)

func TestStopHandshakesRefusesOnlyNewConnections(t *testing.T) {
	tr := listen(t, Config{})
	established := dial(t, tr, "")
	tr.StopHandshakes()
	if late, err := net.Dial("tcp", tr.Addr().String()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a new connection got %v and %v, want a refusal", late, err)
	}
	if _, err := io.WriteString(established, "GET"); err != nil {
		t.Fatal(err)
	}
	conn, err := tr.Requests().Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.ReadFull(conn, make([]byte, len("GET"))); err != nil {
		t.Errorf("read from the established connection: %v", err)
	}
}
